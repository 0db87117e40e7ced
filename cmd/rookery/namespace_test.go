package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestNamespacedArgument(t *testing.T) {
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	text := `{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, namespace: shop}}],
  clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}]}`
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECONFIG", kubeconfig)
	for _, tt := range []struct{ flag, arg, want string }{
		{"", "data", "shop/data"},
		{"mail", "data", "mail/data"},
		{"", "mail/data", "mail/data"},
		{"mail", "mail/data", "mail/data"},
		{"shop", "mail/data", "is not in namespace shop"},
		{"", "/data", "is not a claim"},
	} {
		c := &cobra.Command{}
		c.Flags().String("namespace", tt.flag, "")
		namespace, name, err := claimArgument(c, tt.arg)
		if got := namespace + "/" + name; err == nil && got != tt.want || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("-n %q %s: %s, %v; want %s", tt.flag, tt.arg, got, err, tt.want)
		}
	}
}
