apiVersion: v2
name: boredmesh
description: Peer-to-peer LLM inference nodes, and a gateway that serves their HTTP APIs
type: application
version: 0.3.0
