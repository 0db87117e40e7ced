package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// Switch passes on a response with the status 101, and then copies both ways until both sides have ended, one has failed, or the
// context of resp.Request has ended. With an error nothing has been written, and the client is still to be answered.
func Switch(w http.ResponseWriter, resp *http.Response) error {
	defer resp.Body.Close()
	offered, chosen := upgrade(resp.Request.Header), upgrade(resp.Header)
	if chosen == "" || !strings.EqualFold(offered, chosen) && !httpguts.HeaderValuesContainsToken([]string{offered}, chosen) {
		return fmt.Errorf("the server switches to the protocol %q, and %q was asked for", chosen, offered)
	}
	server, ok := resp.Body.(io.ReadWriteCloser)
	if !ok {
		return errors.New("the connection to the server cannot switch protocols")
	}
	client, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return fmt.Errorf("take over the client's connection: %w", err)
	}
	end := func() { client.Close(); server.Close() }
	defer end()
	defer context.AfterFunc(resp.Request.Context(), end)()
	addHeaders(w.Header(), resp.Header)
	fmt.Fprintf(buffered, "HTTP/1.1 101 %s\r\n", http.StatusText(http.StatusSwitchingProtocols))
	_ = w.Header().Write(buffered) // Flush tells
	buffered.WriteString("\r\n")
	if buffered.Flush() != nil {
		return nil // the client has gone
	}
	// What the client has sent behind its request was read with it.
	early := io.LimitReader(buffered, int64(buffered.Reader.Buffered()))
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		pipe(server, io.MultiReader(early, client), end)
	}()
	pipe(client, server, end)
	<-sent
	return nil
}

// pipe copies one way, and passes on its end. The other way stays open if that is possible.
func pipe(to io.Writer, from io.Reader, end func()) {
	_, err := io.Copy(to, from)
	if half, ok := to.(interface{ CloseWrite() error }); err != nil || !ok || half.CloseWrite() != nil {
		end()
	}
}
