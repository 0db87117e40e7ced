package compose

import (
	"cmp"
	"strings"
)

// ImageName is the key image of a service, or without one the name that its build gets.
func ImageName(project, service, image string) string {
	return cmp.Or(image, "localhost/"+strings.ToLower(project+"-"+service)+":latest")
}

// Architecture returns a processor's name as GOARCH and the label kubernetes.io/arch have it.
func Architecture(name string) string {
	switch name = strings.ToLower(name); name {
	case "x86_64", "x86-64":
		return "amd64"
	case "aarch64":
		return "arm64"
	case "armhf", "armel", "armv7l":
		return "arm"
	}
	return name
}
