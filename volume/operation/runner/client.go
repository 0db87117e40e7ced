package runner

import (
	"net/http"
	"slices"

	"k8s.io/client-go/rest"
)

// Client returns the configuration with which a run asks the Kubernetes API. Its requests fail once the run is suspended.
// A write that the cluster cannot store now, as without a quorum, suspends it: that is no failure of the operation, and
// nothing could be taken back. The next run begins when the cluster answers again.
func (r *Run) Client(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return fenced{r, next} })
	return config
}

type fenced struct {
	run  *Run
	next http.RoundTripper
}

func (f fenced) RoundTrip(req *http.Request) (*http.Response, error) {
	if f.run.Suspended() {
		return nil, ErrSuspended
	}
	resp, err := f.next.RoundTrip(req)
	if err == nil && req.Method != http.MethodGet && req.Context().Err() == nil && slices.Contains([]int{
		http.StatusServiceUnavailable, http.StatusGatewayTimeout, http.StatusInsufficientStorage}, resp.StatusCode) {
		f.run.suspend()
	}
	return resp, err
}
