package selfupdate

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime"

	"github.com/rundigitalplatform/rookery/admin/bundle"
)

// Prefix begins the paths by which a bundle reaches a peer. The peer's name follows.
const Prefix = "/rookery/v1/bundles/"

// Path is where a peer takes a program. With the query dry-run, it only says whether it would,
// by its architecture in JSON.
func Path(peer string) string { return Prefix + peer + "/program" }

// maxLine is room for the largest list of a bundle, in base64.
const maxLine = 4 << 20

// Body is that of a request under [Prefix]: a line of JSON, and then a file, which may be nil.
func Body(line any, file io.Reader) (io.Reader, error) {
	text, err := json.Marshal(line)
	if file == nil {
		file = http.NoBody
	}
	return io.MultiReader(bytes.NewReader(append(text, '\n')), file), err
}

// ReadBody decodes the line of a [Body], and returns its file.
func ReadBody(body io.Reader, line any) (file io.Reader, err error) {
	limited := &io.LimitedReader{R: body, N: maxLine}
	in := bufio.NewReader(limited)
	text, err := in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(text, line)
	}
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	limited.N = 1<<63 - 1
	return in, nil
}

// Serve answers a request to [Path] of an administrator or a peer. After a replacement it ends the daemon, which has to
// be within [Program.Run].
func (p *Program) Serve(
	w http.ResponseWriter, r *http.Request, keys func(context.Context) ([]bundle.PublicKey, error), log *slog.Logger,
) {
	var header bundle.Header
	content, err := ReadBody(r.Body, &header)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	trusted, err := keys(r.Context())
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	if r.URL.Query().Has("dry-run") {
		if _, _, err := p.Accepts(header, trusted); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		fmt.Fprintf(w, "%q\n", runtime.GOARCH)
		return
	}
	version, err := p.Replace(r.Context(), header, trusted, content)
	if err != nil {
		log.Warn("a bundle's program is refused", "err", err)
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	log.Info("a bundle has replaced the program, which starts now", "version", version, "path", p.Path)
	w.WriteHeader(http.StatusNoContent)
	if err := http.NewResponseController(w).Flush(); err != nil {
		log.Debug("answer was not flushed", "err", err)
	}
	p.stop()
}
