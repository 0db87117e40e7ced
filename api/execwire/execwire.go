// Package execwire implements both ends of Kubernetes' WebSocket protocol v5 for exec and attach. Each message begins
// with the number of its stream, and the command's result is a Status on the error stream.
//
// The node agent is the server. `rookery compose` and Docker's API are clients, beside kubectl.
package execwire

import (
	"encoding/json"
	"sync"

	"github.com/gorilla/websocket"
	"k8s.io/apimachinery/pkg/util/remotecommand"
)

// Protocol is the name of the WebSocket subprotocol.
const Protocol = remotecommand.StreamProtocolV5Name

// BufferSize suits both buffers of a connection: it holds one write of [io.Copy] and its stream number.
const BufferSize = 33 << 10

// Size is the size of a terminal, in characters.
type Size struct{ Width, Height uint16 }

// conn lets several goroutines send.
type conn struct {
	ws      *websocket.Conn
	sending sync.Mutex
}

func (c *conn) send(stream byte, data []byte) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	return c.ws.WriteMessage(websocket.BinaryMessage, append([]byte{stream}, data...))
}

func (c *conn) sendJSON(stream byte, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return c.send(stream, text)
}
