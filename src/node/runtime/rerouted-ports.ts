/**
 * A routing table for a simulated network on one machine. Nodes with partitions advertise their addresses, so they
 * would dial each other directly, and bypass the links between their regions (delayed-link.ts). server-process.ts
 * therefore preloads this module, with the table as its query: with `?7401=40001`, each connection of the process to
 * port 7401 goes to port 40001.
 */
import { Socket } from 'node:net';

const routes = new URL(import.meta.url).searchParams;
const connect = Reflect.get(Socket.prototype, 'connect') as (...args: unknown[]) => Socket;

Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
  // `net.connect` passes its arguments as one array.
  const list = (Array.isArray(args[0]) ? args[0] : args) as [{ readonly port?: number | string }];
  const port = routes.get(`${list[0].port}`);
  if (port !== null) list[0] = { ...list[0], port };
  return connect.apply(this, args);
};
