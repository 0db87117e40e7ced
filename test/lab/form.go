package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// configure writes the configuration file of each host's peer. The client has
// one too: it is a machine that could become a peer.
func (l *Lab) configure() error {
	for _, h := range l.Hosts {
		if err := os.MkdirAll(l.HostDir(h.Name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(l.path(h.Name, "rookery.yaml"), []byte(l.config(h)), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lab) config(h Host) string {
	d := l.HostDir(h.Name)
	network := "load-balancer-addresses: [10.77.0.200-10.77.0.201]\n" // of the LAN, free for Services
	if h.IP == h.IPv6 {
		network = "pod-cidr: fd42::/56\nservice-cidr: fd43::/112\n"
	}
	return fmt.Sprintf("name: %s\ndata-dir: %s/rookery\npodman-socket: %s/podman.sock\n%s"+
		"runtime-handlers: {wrapped: %s/wrapped.sock}\n", h.Name, d, d, network, d)
}

// Form makes the peers of a lab that was started Blank one cluster, with
// further flags of `rookery up` and, if wanted, with the sample's image, and
// waits until it is of use.
func (l *Lab) Form(ctx context.Context, flags []string, say func(string), images bool) error {
	if l.System == LivedIn {
		say("opening the firewalls as `rookery check` advises")
		if err := l.onEachPeer(ctx, l.openFirewall); err != nil {
			return err
		}
	}
	first := l.Hosts[0]
	say("starting the first peer")
	if err := l.Start(ctx, first.Name, flags...); err != nil {
		return err
	}
	if err := l.until(ctx, "the first peer serves its API", func() error {
		return l.askFirst(func(api kubernetes.Interface) error {
			return api.Discovery().RESTClient().Get().AbsPath("/readyz").MaxRetries(0).Do(ctx).Error()
		})
	}); err != nil {
		return err
	}
	if err := l.clientConfig(); err != nil {
		return err
	}
	if len(l.Peers()) > 1 {
		say("joining the other peers")
		line, err := l.Run(ctx, first.Name, "rookery", "token", "create", "--quiet")
		if err != nil {
			return err
		}
		token := strings.TrimSpace(line)
		for _, h := range l.Peers()[1:] {
			if err := l.Start(ctx, h.Name, append(flags, "--join", first.IP, "--token", token)...); err != nil {
				return err
			}
		}
	}
	say("waiting until all peers are Ready")
	if err := l.until(ctx, "all peers are Ready", func() error { return l.ready(ctx, len(l.Peers())) }); err != nil {
		return err
	}
	if !images {
		return nil
	}
	say("loading the sample's image")
	for _, image := range []string{"hello.tar", "busybox.tar"} {
		if _, err := l.Run(ctx, first.Name, "rookery", "image", "load", l.Bin+"/"+image); err != nil {
			return err
		}
	}
	return nil
}

// askFirst calls do with a client of the first peer, and closes its connection. To poll with `rookery get` instead
// would keep a core busy while the peers start.
func (l *Lab) askFirst(do func(kubernetes.Interface) error) error {
	cfg, err := l.ConfigOn(l.Hosts[0].Name)
	if err != nil {
		return err
	}
	client, err := rest.HTTPClientFor(cfg)
	if err != nil {
		return err
	}
	defer utilnet.CloseIdleConnectionsFor(client.Transport)
	api, err := kubernetes.NewForConfigAndClient(cfg, client)
	if err != nil {
		return err
	}
	return do(api)
}

// ready tells what is missing until want nodes are Ready.
func (l *Lab) ready(ctx context.Context, want int) error {
	return l.askFirst(func(api kubernetes.Interface) error {
		nodes, err := api.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		var ready []string
		for _, node := range nodes.Items {
			for _, c := range node.Status.Conditions {
				if c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue {
					ready = append(ready, node.Name)
				}
			}
		}
		if len(ready) != want {
			return fmt.Errorf("%d of %d nodes are Ready: %v", len(ready), want, ready)
		}
		return nil
	})
}

// until polls what until it holds, and gives up after four minutes or when ctx ends.
func (l *Lab) until(ctx context.Context, goal string, what func() error) error {
	if err := poll.Retry(ctx, 4*time.Minute, 100*time.Millisecond, what); err != nil {
		return fmt.Errorf("wait until %s: %w; the peers' logs are %s/*/rookery.log", goal, err, l.Dir)
	}
	return nil
}

// clientConfig writes the client's kubeconfig: the admin's, with the first peer's address.
func (l *Lab) clientConfig() error {
	data, err := os.ReadFile(l.path(l.Hosts[0].Name, "rookery", "admin.kubeconfig"))
	if err != nil {
		return err
	}
	host := l.Hosts[0].IP
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	text := strings.Replace(string(data), "127.0.0.1", host, 1)
	if text == string(data) {
		return errors.New("admin.kubeconfig does not name 127.0.0.1")
	}
	return os.WriteFile(l.path(Client, "admin.kubeconfig"), []byte(text), 0o600)
}

// JSON runs a command in a host and decodes what it printed into v.
func (l *Lab) JSON(ctx context.Context, v any, host string, argv ...string) error {
	cmd, err := l.Command(ctx, host, argv...)
	if err != nil {
		return err
	}
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s: %v: %w: %s", host, argv, err, out)
	}
	if err := json.Unmarshal(out, v); err != nil {
		return fmt.Errorf("%s: %v: %w in %s", host, argv, err, out)
	}
	return nil
}
