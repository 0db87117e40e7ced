// Package perform is the program's part of an errand (package errand): a verb for a Compose project, or a new Source. It
// runs in the jail, and reaches the cluster only through the daemon, as the user who has asked.
package perform

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
)

// projectDir is where a project's files are written: in the jail's memory.
const projectDir = "/tmp/project"

// Errand does that of a job. What fails for the user is in the Outcome; an error means that it could not be begun.
func Errand(ctx context.Context, job delivery.Job) (result delivery.Result, err error) {
	var e errand.Errand
	if err := json.Unmarshal(job.Errand, &e); err != nil {
		return result, fmt.Errorf("read the errand: %w", err)
	}
	config, err := connect(ctx)
	if err != nil {
		return result, fmt.Errorf("connect to the daemon: %w", err)
	}
	result.Outcome, err = json.Marshal(do(ctx, config, e, projectDir))
	return result, err
}

func do(ctx context.Context, config *rest.Config, e errand.Errand, dir string) (outcome errand.Outcome) {
	var err error
	if e.Source != nil {
		outcome, err = addSource(ctx, config, e.Namespace, *e.Source)
	} else {
		outcome, err = (&project{config: config, namespace: e.Namespace, dir: dir}).do(ctx, e)
	}
	if err != nil {
		return errand.Outcome{Error: withoutDir(err.Error(), dir), Status: statusOf(err)}
	}
	return outcome
}

func statusOf(err error) int {
	var api apierrors.APIStatus
	switch {
	case errors.Is(err, deploy.ErrEditedMeanwhile):
		return http.StatusConflict
	case errors.As(err, &api) && api.Status().Code >= http.StatusBadRequest:
		return int(api.Status().Code)
	}
	return http.StatusUnprocessableEntity
}

// connect returns a client's configuration for the inherited socket.
func connect(ctx context.Context) (*rest.Config, error) {
	file := os.NewFile(errand.Socket, "daemon")
	defer file.Close()
	transport := &http.Transport{
		Protocols: new(http.Protocols), DisableCompression: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.FileConn(file) },
	}
	transport.Protocols.SetUnencryptedHTTP2(true)
	conn, err := transport.NewClientConn(ctx, "http", "daemon:80")
	return &rest.Config{Host: "http://daemon", Transport: conn, QPS: -1, UserAgent: "rookery-console"}, err
}
