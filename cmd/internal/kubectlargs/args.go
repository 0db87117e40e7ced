// Package kubectlargs reads kubectl's command line, as far as rookery needs to before it hands a command to kubectl.
package kubectlargs

import (
	"os/exec"
	"slices"
	"strings"
)

// Verbs are kubectl's, except those that rookery has too: completion, help and version.
func Verbs() []string {
	return strings.Fields(`annotate api-resources api-versions apply attach auth autoscale certificate cluster-info
		config cordon cp create debug delete describe diff drain edit events exec explain expose get kuberc kustomize
		label logs options patch plugin port-forward proxy replace rollout run scale set taint top uncordon wait`)
}

// takesValue reports whether a flag that may stand before any verb has its value in the next argument.
func takesValue(flag string) bool {
	return slices.Contains(strings.Fields(`-n --namespace -s --server -v --v --vmodule --kubeconfig --kuberc --context
		--cluster --user --username --password --token --as --as-group --as-uid --as-user-extra --cache-dir
		--certificate-authority --client-certificate --client-key --tls-server-name --request-timeout --proxy-url
		--profile --profile-output --log-flush-frequency --config`), flag)
}

// VerbAt returns the index of the verb in args, or -1: the first word that is neither a flag nor a flag's value.
// The word after any other flag than kubectl's global ones is its value, unless it is one of kubectl's verbs or of ours.
func VerbAt(args, ours []string) int {
	isVerb := func(word string) bool { return slices.Contains(ours, word) || slices.Contains(Verbs(), word) }
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		switch a := args[i]; {
		case !strings.HasPrefix(a, "-"):
			return i
		case takesValue(a):
			i++
		case i+1 == len(args) || strings.Contains(a, "=") || len(a) > 2 && takesValue(a[:2]): // or as in -nshop
		case !strings.HasPrefix(args[i+1], "-") && !isVerb(args[i+1]) && !slices.Contains([]string{"-h", "--help"}, a):
			i++
		}
	}
	return -1
}

// IsPlugin reports whether args begin with the name of a plugin on PATH: "view-secret x" is kubectl-view_secret-x or
// kubectl-view_secret.
func IsPlugin(args []string) bool {
	name := "kubectl"
	for _, word := range args {
		if strings.HasPrefix(word, "-") {
			break
		}
		name += "-" + strings.ReplaceAll(word, "-", "_")
		if _, err := exec.LookPath(name); err == nil {
			return true
		}
	}
	return false
}

// HasFlag reports whether one of the flags, written with their dashes, is in args before any "--".
func HasFlag(args []string, flags ...string) bool {
	for _, a := range ownArgs(args) {
		name, _, _ := strings.Cut(a, "=")
		if slices.Contains(flags, name) || len(a) > 2 && takesValue(a[:2]) && slices.Contains(flags, a[:2]) {
			return true
		}
	}
	return false
}

// CutFlag takes a long flag and its value out of args, before any "--". The value is "" if it has none.
func CutFlag(args []string, flag string) (rest []string, value string, found bool) {
	for i, a := range ownArgs(args) {
		if name, value, joined := strings.Cut(a, "="); name == flag && (joined || i+1 == len(args)) {
			return slices.Concat(args[:i], args[i+1:]), value, true
		} else if name == flag {
			return slices.Concat(args[:i], args[i+2:]), args[i+1], true
		}
	}
	return args, "", false
}

// ownArgs are those before "--"; the rest are a command's in a container.
func ownArgs(args []string) []string {
	if i := slices.Index(args, "--"); i >= 0 {
		return args[:i]
	}
	return args
}

// NeedsKubeconfig reports whether kubectl can do nothing with args unless it finds a cluster by itself. In doubt it
// is false, and kubectl has its say.
func NeedsKubeconfig(args []string) bool {
	at := VerbAt(args, []string{"completion", "help", "version"})
	if at < 0 || !slices.Contains(Verbs(), args[at]) || IsPlugin(args[at:]) {
		return false
	}
	offline := strings.Fields("config kuberc kustomize options plugin")
	groups := strings.Fields("auth certificate create rollout set top") // alone, they print help
	switch verb := args[at]; {
	case slices.Contains(offline, verb), slices.Contains(groups, verb) && at == len(args)-1:
		return false
	case HasFlag(args, "--dry-run") && verb != "apply" && !slices.Contains(args, "--dry-run=server"):
		return false
	}
	return !HasFlag(args, "-h", "--help", "--local", "--kubeconfig", "--context", "--cluster", "-s", "--server")
}

// WithKubeconfig returns env with this kubeconfig in place of any other. A program would use the first of two values.
func WithKubeconfig(env []string, path string) []string {
	others := slices.DeleteFunc(slices.Clone(env), func(v string) bool { return strings.HasPrefix(v, "KUBECONFIG=") })
	return append(others, "KUBECONFIG="+path)
}
