package stream

import (
	"context"
	"net/http"

	"k8s.io/cri-streaming/pkg/streaming/remotecommand"

	"github.com/rundigitalplatform/rookery/api/execwire"
	"github.com/rundigitalplatform/rookery/runtime"
)

// serveV5 serves a request in the WebSocket protocol v5. The streaming library speaks only the older protocols.
func (s *server) serveV5(w http.ResponseWriter, r *http.Request, opts *remotecommand.Options,
	run func(context.Context, runtime.Streams) (int, error),
) {
	err := execwire.Serve(w, r, opts.Stdin, func(ctx context.Context, wire execwire.Streams) (int, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		streams := runtime.Streams{TTY: opts.TTY}
		if opts.Stdin {
			streams.Stdin = wire.Stdin
		}
		if opts.Stdout {
			streams.Stdout = wire.Stdout
		}
		if opts.Stderr && !opts.TTY {
			streams.Stderr = wire.Stderr
		}
		if opts.TTY {
			streams.Resize = sizesOf(ctx, wire.Resize)
		}
		return run(ctx, streams)
	})
	if err != nil {
		s.log.Debug("the client of a stream has gone", "err", err)
	}
}
