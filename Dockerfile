# A node of Merganser. The settings are environment variables (docs/reference/server.md); the data is in /data.
ARG BUILD_IMAGE=node:26-slim
ARG RUNTIME_IMAGE=node:26-alpine

FROM ${BUILD_IMAGE} AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
# The image gets the files of the package, not all that the build leaves in dist.
RUN npm pack --silent && tar -xzf merganser-*.tgz && npm prune --omit=dev --no-audit --no-fund

FROM ${RUNTIME_IMAGE}
WORKDIR /opt/merganser
COPY --from=build /build/package.json /build/LICENSE ./
COPY --from=build /build/node_modules node_modules
COPY --from=build /build/package/dist dist
# A volume at /data takes over the owner of the folder.
RUN ln -s /opt/merganser/dist/cli/merganser.js /usr/local/bin/merganser \
  && mkdir /data \
  && chown 1000:1000 /data
# Large transfers need a file also without a data folder, and the rest of the image may be read-only.
ENV NODE_ENV=production \
  TMPDIR=/data \
  MERGANSER_LISTEN=[::]:7400 \
  MERGANSER_DATA=/data
WORKDIR /data
VOLUME /data
EXPOSE 7400
USER 1000:1000
HEALTHCHECK --interval=10s --timeout=10s --start-period=6h CMD ["merganser", "ready", "--timeout", "0"]
ENTRYPOINT ["merganser"]
CMD ["start"]
