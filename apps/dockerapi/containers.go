package dockerapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
)

func (s *server) listContainers(v *view, r *http.Request) (any, error) {
	f, err := filtersOf(r, "id", "name", "label", "status", "health", "network", "ancestor", "exited")
	if err != nil {
		return nil, err
	}
	limit, err := strconv.Atoi(cmp.Or(r.FormValue("limit"), "0"))
	if err != nil {
		return nil, fail(http.StatusBadRequest, "limit must be a number")
	}
	for _, state := range f["status"] {
		if err := container.ValidateContainerState(container.ContainerState(state)); err != nil {
			return nil, failure{err, http.StatusBadRequest}
		}
	}
	all, found := isSet(r, "all") || limit > 0 || len(f["status"]) > 0, []container.Summary{}
	for _, c := range slices.Backward(v.all) {
		exited := func(code string) bool {
			return c.State == container.StateExited && code == strconv.Itoa(c.state.ExitCode)
		}
		if (all || c.alive() || c.State == container.StateRestarting) && (limit <= 0 || len(found) < limit) &&
			f.begins("id", c.ID) && f.named(c.name, "/"+c.name) && f.labelled(c.Labels) && f.is("status", c.state.Status) &&
			f.is("health", string(c.Health.Status)) && f.match("network", c.isOn) && f.match("ancestor", c.hasImage) &&
			f.match("exited", exited) {
			summary := c.Summary
			if private, err := s.mayAlso(r.Context(), c, "get", "secrets"); err != nil {
				return nil, err
			} else if private {
				summary.Command = strings.Join(expand(slices.Concat(c.spec.Command, c.spec.Args), nil), " ")
			}
			found = append(found, summary)
		}
	}
	return found, nil
}

func (c *instance) isOn(want string) bool {
	return slices.ContainsFunc(c.networks(), func(name string) bool { return want == name || want == idOf(name) })
}

// top lists the processes of a container as `ps -ef` does.
func (s *server) top(w http.ResponseWriter, r *http.Request, c *instance) error {
	switch args := r.FormValue("ps_args"); {
	case args != "" && args != "-ef":
		return fail(http.StatusBadRequest, "top has only the columns of `ps -ef`: leave %q out", args)
	case !c.alive():
		return fail(http.StatusConflict, "container %s is not running", c.name)
	}
	var top dockerwire.Top
	path := dockerwire.TopPath(c.pod.Namespace, c.pod.Name) + "?container=" + c.spec.Name
	if err := s.cluster.call(r.Context(), http.MethodGet, path, nil, &top); err != nil {
		return err
	}
	return send(w, top)
}

// commit makes an image of a container, on its peer.
func (s *server) commit(w http.ResponseWriter, r *http.Request, c *instance) error {
	query := r.URL.Query()
	if c.pod.Name == "" {
		return fail(http.StatusConflict, "container %s has no pod: start it with `rookery compose start`", c.name)
	}
	if name := query.Get("repo"); strings.LastIndex(name, ":") > strings.LastIndex(name, "/") { // it may have the tag
		query.Set("repo", name[:strings.LastIndex(name, ":")])
		query.Set("tag", name[strings.LastIndex(name, ":")+1:])
	}
	query.Set("container", c.spec.Name)
	query.Set("pause", strconv.FormatBool(isTrue(cmp.Or(query.Get("pause"), "true"))))
	answer, err := s.cluster.open(r.Context(), http.MethodPost, dockerwire.CommitPath(c.pod.Namespace, c.pod.Name)+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	var made container.CommitResponse
	if err := json.NewDecoder(answer.Body).Decode(&made); err != nil {
		return err
	}
	return sendAs(w, http.StatusCreated, made)
}
