package witness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/lobby"
)

// refusal is a metav1.Status for clients of the Kubernetes API, and to a joiner what cluster.Join expects.
type refusal struct {
	Kind       string `json:"kind,omitempty"`
	APIVersion string `json:"apiVersion,omitempty"`
	Status     string `json:"status,omitempty"`
	Reason     string `json:"reason,omitempty"`
	Message    string `json:"message"`
	Code       any    `json:"code"`
}

// serve tells whoever looks for the API here where it is.
func (w *witness) serve(ctx context.Context) error {
	srv := &http.Server{
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 10 * time.Second, MaxHeaderBytes: 16 << 10,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		Handler: http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			if w.isUpdate(r) {
				w.program.Serve(out, r, selfupdate.KeyFile(w.cfg.DataDir).Required, w.log)
				return
			}
			no := refusal{Kind: "Status", APIVersion: "v1", Status: "Failure", Reason: "ServiceUnavailable", Message: w.elsewhere(), Code: http.StatusServiceUnavailable}
			if r.URL.Path == cluster.JoinPath {
				no = refusal{Message: w.elsewhere(), Code: "witness"}
			}
			out.Header().Set("Content-Type", "application/json")
			out.WriteHeader(http.StatusServiceUnavailable)
			if err := json.NewEncoder(out).Encode(no); err != nil {
				w.log.Debug("answer was not delivered", "to", r.RemoteAddr, "err", err)
			}
		}),
	}
	stop := context.AfterFunc(ctx, func() { srv.Close() })
	defer stop()
	if err := srv.Serve(w.port.API()); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// isUpdate tells whether a peer that runs pods offers this one a program.
func (w *witness) isUpdate(r *http.Request) bool {
	if w.cfg.Program == "" || r.Method != http.MethodPost || r.URL.Path != selfupdate.Path(w.id.Name()) {
		return false
	}
	from, err := w.port.VerifyPeer(r.TLS)
	if err != nil || w.votesOnly(from) {
		return false
	}
	lobby.Admit(r.Context().Value(connKey{}).(net.Conn), func() bool { return true })
	return true
}

// connKey is where a request's context has its connection.
type connKey struct{}

// elsewhere says who can do what this peer cannot.
func (w *witness) elsewhere() string {
	var others []string
	for _, m := range w.members.Snapshot() {
		if !m.Witness && m.State.Up() {
			others = append(others, fmt.Sprintf("%s (%s)", m.Name, m.APIAddr()))
		}
	}
	if len(others) == 0 {
		return w.id.Name() + " is a witness: it only votes. It meets no other peer right now"
	}
	return w.id.Name() + " is a witness: it only votes. Ask another peer: " + strings.Join(others, ", ")
}
