apiVersion: v2
name: halley
description: A cloud of Bayeux servers behind sticky load balancers
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.26.0-0"
