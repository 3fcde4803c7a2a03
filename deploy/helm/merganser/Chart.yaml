apiVersion: v2
name: merganser
description: Merganser, an active-active in-memory database. One release is one region.
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: '>=1.27.0-0'
