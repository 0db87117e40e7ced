package deploy

import (
	"errors"
	"io"
)

// logCopy copies one stream of a log that is not rotated. A followed log may end before its container does, as at
// a restart of the daemon, so only another pass shows that nothing is missing.
type logCopy struct {
	stream string
	to     io.Writer
	copied int64
}

type logOpener func(*logCopy) (io.ReadCloser, error)

// pass reads the log from its beginning, and copies what is new. It tells whether the log has ended where it did before.
func (l *logCopy) pass(open logOpener) (same bool, _ error) {
	log, err := open(l)
	if err != nil {
		return false, err
	}
	defer log.Close()
	if _, err := io.CopyN(io.Discard, logReader{log}, l.copied); errors.Is(err, io.EOF) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	n, err := io.Copy(l.to, logReader{log})
	l.copied += n
	return n == 0 && err == nil, err
}

// complete copies the rest, after the container has ended.
func (l *logCopy) complete(open logOpener) error {
	for range 3 {
		if same, err := l.pass(open); same || err != nil && !errors.Is(err, errLogBroke) {
			return err
		}
	}
	return errors.New("its log breaks off, or has another length each time")
}
