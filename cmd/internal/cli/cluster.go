package cli

import (
	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/clientcmd"
)

// ClusterFlags puts the flags of a kubeconfig into an empty set, as kubectl has them, in the ClusterGroup.
func ClusterFlags(flags *pflag.FlagSet, kubeconfig *string, overrides *clientcmd.ConfigOverrides) {
	names := clientcmd.RecommendedConfigOverrideFlags("")
	names.ClusterOverrideFlags.APIServer.ShortName = "s"
	// A verb that names objects has its own -n, and Rookery has no basic authentication.
	names.ContextOverrideFlags.Namespace.LongName = ""
	names.AuthOverrideFlags.Username.LongName, names.AuthOverrideFlags.Password.LongName = "", ""
	clientcmd.BindOverrideFlags(overrides, flags, names)
	flags.StringVar(kubeconfig, "kubeconfig", "",
		"The kubeconfig file (default: KUBECONFIG, else the local peer's, else ~/.kube/config)")
	var all []string
	flags.VisitAll(func(flag *pflag.Flag) { all = append(all, flag.Name) })
	Group(flags, ClusterGroup, all...)
}
