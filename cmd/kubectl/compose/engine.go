package compose

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// The labels by which Docker's API tells of a container's place in its project.
const (
	dockerLabels                = "com.docker.compose."
	dockerService, dockerNumber = dockerLabels + "service", dockerLabels + "container-number"
	dockerOneOff                = dockerLabels + "oneoff"
)

// engine is Docker's API at the peer, for some services of a project.
type engine struct {
	peer      peerhttp.Client
	namespace string
	services  []string // none: all
}

// engine is [session.findEach] for the verbs that are clients of Docker's API.
func (s *session) engine(ctx context.Context, services []string) (engine, error) {
	_, project, err := s.findEach(ctx, services)
	if err != nil {
		return engine{}, err
	}
	client, err := s.client()
	if err != nil {
		return engine{}, err
	}
	shared, err := rest.HTTPClientFor(client.Config)
	return engine{peerhttp.At(client.Config.Host, shared), project.Namespace, services}, err
}

// open sends a request to Docker's API. The caller closes the body of the answer.
func (e engine) open(ctx context.Context, method, path string, query url.Values) (*http.Response, error) {
	answer, err := e.peer.Open(ctx, method, dockerwire.Prefix+path+"?"+query.Encode(), nil)
	return answer, peerhttp.Plain(err)
}

func (e engine) get(ctx context.Context, path string, query url.Values, into any) error {
	answer, err := e.open(ctx, http.MethodGet, path, query)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	return json.NewDecoder(answer.Body).Decode(into)
}

// ofProject is the query that selects the project's containers.
func (e engine) ofProject() url.Values {
	return url.Values{"filters": {`{"label": ["io.kubernetes.pod.namespace=` + e.namespace + `", "` + dockerService + `"]}`}}
}

func (e engine) selects(labels map[string]string) bool {
	return len(e.services) == 0 || slices.Contains(e.services, labels[dockerService])
}

// containers are those of the services, by service and number: all, or those that run.
func (e engine) containers(ctx context.Context, all bool) (found []container.Summary, _ error) {
	query := e.ofProject()
	query.Set("all", strconv.FormatBool(all))
	err := e.get(ctx, "containers/json", query, &found)
	slices.SortFunc(found, func(a, b container.Summary) int {
		m, n := a.Labels[dockerNumber], b.Labels[dockerNumber]
		return cmp.Or(cmp.Compare(a.Labels[dockerService], b.Labels[dockerService]), len(m)-len(n), cmp.Compare(m, n))
	})
	return slices.DeleteFunc(found, func(c container.Summary) bool { return !e.selects(c.Labels) }), err
}
