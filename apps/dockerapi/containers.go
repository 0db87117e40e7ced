package dockerapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	docker "github.com/moby/moby/api/types/container"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
)

// top lists the processes of a container as `ps -ef` does.
func (s *server) top(w http.ResponseWriter, r *http.Request, c *instance) error {
	if args := r.FormValue("ps_args"); args != "" && args != "-ef" {
		return fail(http.StatusBadRequest, "top has only the columns of `ps -ef`: leave %q out", args)
	}
	if err := c.checkUp(); err != nil {
		return err
	}
	var top dockerwire.Top
	path := dockerwire.TopPath(c.Namespace, c.Pod.Name) + "?container=" + c.Spec.Name
	if err := s.cluster.call(r.Context(), http.MethodGet, path, nil, &top); err != nil {
		return err
	}
	return send(w, top)
}

// commit makes an image of a container, on its peer.
func (s *server) commit(w http.ResponseWriter, r *http.Request, c *instance) error {
	query := r.URL.Query()
	if c.Pod == nil {
		return fail(http.StatusConflict, "container %s has no pod: start it with `rookery compose start`", c.Name)
	}
	if name := query.Get("repo"); strings.LastIndex(name, ":") > strings.LastIndex(name, "/") { // it may have the tag
		query.Set("repo", name[:strings.LastIndex(name, ":")])
		query.Set("tag", name[strings.LastIndex(name, ":")+1:])
	}
	query.Set("container", c.Spec.Name)
	query.Set("pause", strconv.FormatBool(isTrue(cmp.Or(query.Get("pause"), "true"))))
	answer, err := s.cluster.open(r.Context(), http.MethodPost, dockerwire.CommitPath(c.Namespace, c.Pod.Name)+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	var made docker.CommitResponse
	if err := json.NewDecoder(answer.Body).Decode(&made); err != nil {
		return err
	}
	return sendAs(w, http.StatusCreated, made)
}
