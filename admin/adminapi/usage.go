package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"
)

// Groups of series, as [UsageQuery] names them.
const (
	UsageOfNodes     = "nodes"
	UsageOfWorkloads = "workloads"
	UsageOfVolumes   = "volumes"
)

// UsageKept is how far back usage is known, at most.
const UsageKept = 24 * time.Hour

// UsageQuery selects from the history of usage. The zero value selects all of it.
type UsageQuery struct {
	Of        string        // one group; "": all
	Namespace string        // nodes are in none, and match every one
	Name      string        // of a node, workload or claim
	Since     time.Duration // how far back; 0 or more than is kept: [UsageKept]
	Step      time.Duration // of one value, rounded up to minutes; 0: such that there are 288 values at most
	// Sampled asks one peer for its own samples alone: it measures nothing, and leaves out its copies of others.
	Sampled bool
}

// Usage is what the site has used.
type Usage struct {
	End         time.Time `json:"end"`         // of the last value of each metric, by the answering peer's clock
	StepSeconds int       `json:"stepSeconds"` // from one value to the next
	Nodes       []Series  `json:"nodes"`
	Workloads   []Series  `json:"workloads"`
	Volumes     []Series  `json:"volumes"`
	Missing     []Silent  `json:"missing,omitempty"` // what ran on these counts only as far as it was copied
}

// Series is the usage of a node, a workload or a claim.
type Series struct {
	Kind      string   `json:"kind"` // Node, Deployment, Pod, PersistentVolumeClaim, …
	Namespace string   `json:"namespace,omitempty"`
	Name      string   `json:"name"`
	Peers     []string `json:"peers"`            // that have measured it in this time
	CPU       *Metric  `json:"cpu,omitempty"`    // cores
	Memory    *Metric  `json:"memory,omitempty"` // bytes of the working set
	Disk      *Metric  `json:"disk,omitempty"`   // bytes of a claim, or of the file system with a node's data directory
}

// Metric is one quantity over time. Mean and Peak are of the samples, one a minute, whatever the step.
type Metric struct {
	Now      *float32   `json:"now"` // nil: it does not run
	Mean     float32    `json:"mean"`
	Peak     float32    `json:"peak"`
	Capacity float32    `json:"capacity,omitempty"` // of a node or a claim
	Values   []*float32 `json:"values"`             // the mean of each step, oldest first; nil: not measured
}

// Silent is a peer whose part of an answer is missing.
type Silent struct {
	Peer string `json:"peer"`
	Why  string `json:"why"`
}

// Values is q as the query of a URL.
func (q UsageQuery) Values() url.Values {
	return url.Values{"of": {q.Of}, "namespace": {q.Namespace}, "name": {q.Name}, "since": {q.Since.String()}, "step": {q.Step.String()}}
}

// ParseUsageQuery reads the query of a URL. Its errors are for the user.
func ParseUsageQuery(v url.Values) (q UsageQuery, err error) {
	if err := onlyParameters(v, "of", "namespace", "name", "since", "step"); err != nil {
		return q, err
	}
	q = UsageQuery{Of: v.Get("of"), Namespace: v.Get("namespace"), Name: v.Get("name")}
	if !slices.Contains([]string{"", UsageOfNodes, UsageOfWorkloads, UsageOfVolumes}, q.Of) {
		return q, requestError(fmt.Sprintf("there is no usage of %q: there are nodes, workloads and volumes", q.Of))
	}
	for name, into := range map[string]*time.Duration{"since": &q.Since, "step": &q.Step} {
		if text := v.Get(name); text != "" {
			if *into, err = time.ParseDuration(text); err != nil || *into < 0 {
				return q, requestError(fmt.Sprintf("%s=%q is not a duration such as 6h or 5m", name, text))
			}
		}
	}
	return q, nil
}

// onlyParameters refuses a query with a parameter that would be ignored.
func onlyParameters(v url.Values, known ...string) error {
	for name := range v {
		if !slices.Contains(known, name) {
			return requestError(fmt.Sprintf("there is no parameter %q: there are %v", name, known))
		}
	}
	return nil
}

// Usage asks for the history of the whole site's usage.
func (c *Client) Usage(ctx context.Context, q UsageQuery) (u Usage, err error) {
	err = c.Get(ctx, "usage?"+q.Values().Encode(), &u)
	return u, err
}

// Samples asks a peer for those that it has taken in a span of time that ends back ago.
func (c *Client) Samples(ctx context.Context, since, back time.Duration) (all []Track, err error) {
	query := url.Values{"since": {since.String()}, "back": {back.String()}, "sampled": {""}}
	err = c.Get(ctx, "usage/self?"+query.Encode(), &all)
	return all, err
}

// Get reads the JSON at a path below [adminwire.Prefix].
func (c *Client) Get(ctx context.Context, path string, into any) error {
	return c.call(ctx, http.MethodGet, path, into)
}
