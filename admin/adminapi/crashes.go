package adminapi

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Crash is a container that failed, with what it printed last.
type Crash struct {
	ID        string    `json:"id"` // the first 12 characters of the container's
	Peer      string    `json:"peer"`
	Namespace string    `json:"namespace"`
	Kind      string    `json:"kind"` // of the workload: Deployment, CronJob, Pod, …
	Workload  string    `json:"workload"`
	Pod       string    `json:"pod"`
	Container string    `json:"container"`
	Image     string    `json:"image"`
	ExitCode  int       `json:"exitCode"`
	Reason    string    `json:"reason"` // Error, OOMKilled, Unhealthy or StartError
	Message   string    `json:"message,omitempty"`
	Started   time.Time `json:"started,omitzero"`
	Time      time.Time `json:"time"`  // of its end, by its peer's clock
	Count     int       `json:"count"` // this container of the workload has crashed so often on the peer, this time included
	Log       string    `json:"log,omitempty"`
	LogError  string    `json:"logError,omitempty"` // why Log could not be read
}

// Crashes are those that the peers remember, the newest first.
type Crashes struct {
	Items   []Crash  `json:"items"`
	Missing []Silent `json:"missing,omitempty"`
}

// CrashQuery selects crashes. The zero value selects all, without their logs.
type CrashQuery struct {
	Namespace string
	Name      string // an ID, a pod, a workload or KIND/WORKLOAD
	Logs      bool
}

// Matches tells whether q selects a crash.
func (q CrashQuery) Matches(c Crash) bool {
	named := q.Name == "" || q.Name == c.ID || q.Name == c.Pod || q.Name == c.Workload ||
		strings.EqualFold(q.Name, c.Kind+"/"+c.Workload) || strings.EqualFold(q.Name, "pod/"+c.Pod)
	return named && (q.Namespace == "" || q.Namespace == c.Namespace)
}

func (q CrashQuery) encode() string {
	return url.Values{"namespace": {q.Namespace}, "name": {q.Name}, "logs": {strconv.FormatBool(q.Logs)}}.Encode()
}

// ParseCrashQuery reads the query of a URL. Its errors are for the user.
func ParseCrashQuery(v url.Values) (q CrashQuery, err error) {
	q = CrashQuery{Namespace: v.Get("namespace"), Name: v.Get("name")}
	if v.Has("logs") {
		if q.Logs, err = strconv.ParseBool(v.Get("logs")); err != nil {
			return q, requestError("logs has to be true or false")
		}
	}
	return q, onlyParameters(v, "namespace", "name", "logs")
}

// Crashes asks all peers for the containers that crashed on them.
func (c *Client) Crashes(ctx context.Context, q CrashQuery) (all Crashes, err error) {
	err = c.Get(ctx, "crashes?"+q.encode(), &all)
	return all, err
}
