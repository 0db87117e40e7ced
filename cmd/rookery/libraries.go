package main

import (
	kube "k8s.io/component-base/version"

	_ "github.com/rundigitalplatform/rookery/cmd/rookery/quietqueues" // no work queue measures itself
)

func kubernetesVersion() string { return kube.Get().GitVersion }
