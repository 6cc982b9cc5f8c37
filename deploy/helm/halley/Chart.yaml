apiVersion: v2
name: halley
description: A cloud of Bayeux servers behind sticky load balancers
type: application
version: 0.9.2
appVersion: 0.9.2
kubeVersion: ">=1.26.0-0"
