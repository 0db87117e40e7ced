package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// namespacedArgument reads NAME, NAMESPACE/NAME or kubectl's KIND/NAME for a command with the flag --namespace, which
// must not contradict it. Without either, the namespace is that of the kubeconfig's context, as for kubectl.
func namespacedArgument(c *cobra.Command, kind, arg string) (namespace, name string, err error) {
	flag := c.Flag("namespace").Value.String()
	namespace, name, both := strings.Cut(arg, "/")
	if !both {
		name = arg
	}
	if !both || namesKind(namespace, kind) && (flag != "" || lacksNamespace(c, namespace)) {
		if namespace = flag; flag == "" {
			namespace = contextNamespace()
		}
	}
	switch {
	case namespace == "" || name == "" || strings.Contains(name, "/"):
		return "", "", fmt.Errorf("%q is not a %s: write NAMESPACE/NAME, or NAME with -n NAMESPACE", arg, kind)
	case flag != "" && namespace != flag:
		return "", "", fmt.Errorf("%s %s is not in namespace %s: write its name alone, or leave out -n", kind, arg, flag)
	}
	return namespace, name, nil
}

// namesKind reports whether a word is one of kubectl's for a kind: "service", "claim" or "peer".
func namesKind(word, kind string) bool {
	return slices.Contains(map[string][]string{
		"service": {"svc", "service", "services"},
		"claim":   {"pvc", "persistentvolumeclaim", "persistentvolumeclaims"},
		"peer":    {"no", "node", "nodes"},
	}[kind], strings.ToLower(word))
}

// lacksNamespace reports whether the cluster says that it has no such namespace: one may well be called "services".
// If the cluster does not answer, the command's own request says why.
func lacksNamespace(c *cobra.Command, name string) bool {
	api, err := dialAPI()
	if err == nil {
		_, err = api.CoreV1().Namespaces().Get(c.Context(), name, metav1.GetOptions{})
	}
	return apierrors.IsNotFound(err)
}

// peerArgument reads NAME, or node/NAME as `get nodes -o name` prints it.
func peerArgument(arg string) string {
	if kind, name, _ := strings.Cut(arg, "/"); name != "" && namesKind(kind, "peer") {
		return name
	}
	return arg
}

func contextNamespace() string {
	namespace, _, err := chosenKubeconfig().Namespace()
	if err != nil {
		return metav1.NamespaceDefault // clientConfig says what is wrong
	}
	return namespace
}
