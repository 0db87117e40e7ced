package gate

import (
	"errors"
	"io"

	"github.com/rundigitalplatform/rookery/volume/journal"
)

// Request is a message of the daemon. One without fields only asks for the [Reply].
type Request struct {
	// Serve is a volume that is to be mounted, and Dir has its files. Unserve is one that is not to be any more.
	Serve   string `json:"serve,omitempty"`
	Dir     string `json:"dir,omitempty"`
	Unserve string `json:"unserve,omitempty"`
	// Feed has the connection carry the journal of volumes from the reply on, and [Order]s the other way.
	Feed []string `json:"feed,omitempty"`
}

// Reply answers a [Request]. The gate closes a connection for whose last reply there is a newer one.
type Reply struct {
	Mounts map[string]string `json:"mounts"` // the path of each volume
	Error  string            `json:"error,omitempty"`
}

// Send writes the request.
func (r Request) Send(to io.Writer) error { return send(to, r) }

// Call sends the request, and reads its reply.
func (r Request) Call(to io.Writer, from *journal.Reader) (reply Reply, err error) {
	if err = r.Send(to); err == nil {
		err = from.Message(&reply)
	}
	return reply, errors.Join(err, reply.Err())
}

// Err is why the request has failed; nil: it has not.
func (r Reply) Err() error {
	if r.Error == "" {
		return nil
	}
	return errors.New(r.Error)
}

func send(to io.Writer, message any) error {
	f, err := journal.JSON(journal.KindMessage, message)
	if err == nil {
		_, err = to.Write(f)
	}
	return err
}
