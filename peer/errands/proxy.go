package errands

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"slices"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/peer/caller"
)

// proxy answers the program as the sender of r would be answered, for so long. Of /rookery/v1, where Compose asks for
// the peers' paths and images and fills volumes, it refuses everything to those who are no administrators.
func (rt *Routes) proxy(r *http.Request, limit time.Duration) (_ http.Handler, hangUp func(), _ error) {
	mux, who := http.NewServeMux(), caller.User(r)
	api, err := rt.forward(rt.cfg.As.Config(r))
	if err != nil {
		return nil, nil, err
	}
	mux.Handle("/", api)
	if !slices.Contains(who.GetGroups(), user.SystemPrivilegedGroup) {
		mux.HandleFunc("/rookery/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
		return mux, func() {}, nil
	}
	kubeconfig, err := rt.cfg.Kubeconfig(who.GetName(), limit+time.Minute)
	if err != nil {
		return nil, nil, fmt.Errorf("issue a certificate for %s: %w", who.GetName(), err)
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		return nil, nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	// With a Proxy of its own, the transport also stays out of client-go's cache, which would keep one for each errand.
	config.Proxy = http.ProxyURL(nil)
	own, err := rt.forward(config)
	if err != nil {
		return nil, nil, err
	}
	mux.Handle("/rookery/", own)
	return mux, func() { utilnet.CloseIdleConnectionsFor(own.Transport) }, nil
}

// forward passes requests on as those of a client.
func (rt *Routes) forward(config *rest.Config) (*httputil.ReverseProxy, error) {
	transport, err := rest.TransportFor(config)
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	target, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, Transport: transport, FlushInterval: -1,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
		ErrorLog: slog.NewLogLogger(rt.cfg.Log.Handler(), slog.LevelDebug), // it tells of each watch that the program ends
	}, nil
}
