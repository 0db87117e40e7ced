package errands

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

// proxy answers the program as the sender of r would be answered. Of /rookery/v1, where Compose asks for
// the peers' paths and images and fills volumes, it refuses everything to those who are no administrators.
// It calls progress while a peer pulls an image: that peer ends a pull which stalls.
func (rt *Routes) proxy(r *http.Request, progress func()) (http.Handler, error) {
	mux, who := http.NewServeMux(), caller.User(r)
	api, err := rt.forward(rt.cfg.As.Config(r))
	if err != nil {
		return nil, err
	}
	mux.Handle("/", api)
	if !access.IsAdmin(r) {
		mux.HandleFunc("/rookery/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
		return mux, nil
	}
	mux.HandleFunc("/rookery/", func(w http.ResponseWriter, r *http.Request) {
		own, err := rt.forwardAsAdmin(who.GetName()) // each time, since an errand may outlast a certificate
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		defer utilnet.CloseIdleConnectionsFor(own.Transport)
		if r.URL.Path == facts.PullPath {
			go wait.Until(progress, time.Minute, r.Context().Done())
		}
		own.ServeHTTP(w, r)
	})
	return mux, nil
}

// forwardAsAdmin passes requests to this peer's port. The caller closes its idle connections.
func (rt *Routes) forwardAsAdmin(name string) (*httputil.ReverseProxy, error) {
	kubeconfig, err := rt.cfg.Kubeconfig(name, longTime)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for %s: %w", name, err)
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	// With a Proxy of its own, the transport also stays out of client-go's cache, which would keep one for each call.
	config.Proxy = http.ProxyURL(nil)
	return rt.forward(config)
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
