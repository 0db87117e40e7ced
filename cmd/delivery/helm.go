package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	helm "helm.sh/helm/v4/pkg/cmd"
	"helm.sh/helm/v4/pkg/kube"
)

// runHelm is `rookery helm`. It runs Helm with args, which do not include the word "helm", and returns the exit code.
func runHelm(args []string) int {
	kube.ManagedFieldsManager = "helm" // else the program's name, and another Helm would meet conflicts
	root, err := helm.NewRootCmd(os.Stdout, args, helm.SetupLogging)
	if err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		return 1
	}
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: "rookery helm"}
	root.SetArgs(append([]string{}, args...)) // for nil, cobra reads os.Args
	err = root.Execute()                      // it prints the error
	if coded, has := errors.AsType[helm.CommandError](err); has {
		return coded.ExitCode
	} else if err != nil {
		return 1
	}
	return 0
}
