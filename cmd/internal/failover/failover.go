// Package failover lets the command line go on at another peer while the server of its kubeconfig is down. The peers
// are listed in an extension of the kubeconfig's cluster, which other programs ignore.
package failover

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// extension is the name of that extension.
const extension = "rookery.io/peers"

type peers struct {
	Servers []string `json:"servers"` // URLs
}

const (
	// headStart is how long only the kubeconfig's own server is tried: enough for a lost packet to be sent again.
	headStart = 1500 * time.Millisecond
	// searchTime ends the search. The command then tries its own server, and says what is wrong with that.
	searchTime = 4 * time.Second
)

// WithPeers adds the URLs of the peers to the clusters of a kubeconfig.
func WithPeers(kubeconfig []byte, servers []string) ([]byte, error) {
	config, err := clientcmd.Load(kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	list, err := json.Marshal(peers{servers})
	if err != nil {
		return nil, fmt.Errorf("list the peers: %w", err)
	}
	for _, cluster := range config.Clusters {
		cluster.Extensions[extension] = &runtime.Unknown{Raw: list, ContentType: runtime.ContentTypeJSON}
	}
	return clientcmd.Write(*config)
}

// Finder searches once for a command. The zero value is ready to use.
type Finder struct {
	once        sync.Once
	dead, found string
}

// Redirect points config, which was made from kubeconfig, at another peer if its server takes no connection, and says
// so on notices. It connects to nothing if the kubeconfig lists no peers, or a proxy is in between.
func (f *Finder) Redirect(config *rest.Config, kubeconfig clientcmd.ClientConfig, notices io.Writer) {
	f.once.Do(func() {
		others := peersOf(kubeconfig, config.Host)
		if len(others) == 0 || config.Proxy != nil {
			return
		}
		if found := firstUp(config.Host, others); found != config.Host {
			f.dead, f.found = config.Host, found
			fmt.Fprintf(notices, "%s does not answer; using %s.\n", f.dead, f.found)
		}
	})
	if f.found != "" && config.Host == f.dead {
		config.Host = f.found
	}
}

// peersOf are those that a kubeconfig lists beside a server. One that cannot be read has none: its server is used.
func peersOf(kubeconfig clientcmd.ClientConfig, server string) []string {
	raw, err := kubeconfig.RawConfig()
	if err != nil {
		return nil
	}
	for _, cluster := range raw.Clusters {
		var list peers
		if text, ok := cluster.Extensions[extension].(*runtime.Unknown); ok && cluster.Server == server &&
			json.Unmarshal(text.Raw, &list) == nil {
			return list.Servers
		}
	}
	return nil
}

// firstUp is the server that takes a connection first; own if none does.
func firstUp(own string, others []string) string {
	ctx, cancel := context.WithTimeout(context.Background(), searchTime)
	defer cancel()
	answers := make(chan string, len(others)+1) // "": one is down
	try := func(server string) {
		if down(ctx, server) {
			server = ""
		}
		answers <- server
	}
	go try(own)
	waiting := len(others)
	select {
	case server := <-answers:
		if server != "" {
			return server
		}
	case <-time.After(headStart):
		waiting++
	}
	for _, server := range others {
		go try(server)
	}
	for range waiting {
		if server := <-answers; server != "" {
			return server
		}
	}
	return own
}

// down tells whether a server takes no connection. That is not known of one behind a proxy.
func down(ctx context.Context, server string) bool {
	at, err := url.Parse(server)
	if err != nil {
		return true
	}
	if proxy, err := http.ProxyFromEnvironment(&http.Request{URL: at}); proxy != nil || err != nil {
		return false
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(at.Hostname(), cmp.Or(at.Port(), "443")))
	return err != nil || conn.Close() != nil
}
