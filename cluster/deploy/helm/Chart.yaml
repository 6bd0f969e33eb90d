apiVersion: v2
name: rainstorm
description: A streaming SQL engine
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.27.0-0"
