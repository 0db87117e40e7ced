// Package helmcmd is `rookery helm`: Helm's own command line, for the cluster that $KUBECONFIG names.
package helmcmd

// Main runs Helm with args, which do not include the word "helm", and returns the exit code.
func Main(args []string) int { return 1 }
