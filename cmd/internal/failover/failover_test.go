package failover

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
)

func TestRedirect(t *testing.T) {
	server := func(up bool) string {
		s := httptest.NewServer(nil)
		if t.Cleanup(s.Close); !up {
			defer s.Close()
		}
		return s.URL
	}
	up, alsoUp, dead, alsoDead := server(true), server(true), server(false), server(false)
	for name, c := range map[string]struct {
		own   string
		peers []string
		want  string
	}{
		"its server is up":   {up, []string{alsoUp}, up},
		"its server is down": {dead, []string{dead, alsoDead, up}, up},
		"all are down":       {dead, []string{alsoDead}, dead},
		"it lists no peers":  {dead, nil, dead},
	} {
		text, err := WithPeers(fmt.Appendf(nil, `{clusters: [{name: c, cluster: {server: %q}}],
contexts: [{name: c, context: {cluster: c}}], current-context: c}`, c.own), c.peers)
		if err != nil {
			t.Fatal(err)
		}
		kubeconfig, err := clientcmd.NewClientConfigFromBytes(text)
		if err != nil {
			t.Fatal(err)
		}
		var finder Finder
		var notices strings.Builder
		for range 2 {
			config, err := kubeconfig.ClientConfig()
			if err != nil {
				t.Fatal(err)
			}
			if finder.Redirect(config, kubeconfig, &notices); config.Host != c.want {
				t.Errorf("%s: it uses %s, want %s", name, config.Host, c.want)
			}
		}
		if told := strings.Count(notices.String(), "\n"); told > 1 || (told == 1) != (c.want != c.own) {
			t.Errorf("%s: it says %q", name, notices.String())
		}
	}
}
