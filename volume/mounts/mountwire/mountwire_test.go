package mountwire

import (
	"bytes"
	"testing"
)

func FuzzRead(f *testing.F) {
	f.Add([]byte(Make(nil, Reply, []byte("a"), []byte("b"))))
	f.Add([]byte{Query, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, data []byte) {
		frame, err := Read(nil, bytes.NewReader(data))
		if err == nil && !bytes.HasPrefix(data, Make(nil, frame.Kind(), frame.Payload())) {
			t.Errorf("%x is read as %x", data, frame)
		}
	})
}
