package load

import (
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"
)

// library guards compose-go's global state: logrus' standard logger, and the formats of env files.
var library sync.Mutex

// collectWarnings calls f, and returns what was logged through logrus meanwhile, sorted and without repetitions.
func collectWarnings(f func()) []string {
	library.Lock()
	defer library.Unlock()
	var logged warningHook
	logger, hooks := logrus.StandardLogger(), logrus.LevelHooks{}
	hooks.Add(&logged)
	defer logger.ReplaceHooks(logger.ReplaceHooks(hooks))
	defer logger.SetOutput(logger.Out)
	logger.SetOutput(io.Discard)
	f()
	slices.Sort(logged)
	return slices.Compact(logged)
}

type warningHook []string

func (*warningHook) Levels() []logrus.Level {
	return []logrus.Level{logrus.ErrorLevel, logrus.WarnLevel}
}

func (h *warningHook) Fire(entry *logrus.Entry) error {
	// Most files that were ever published have a version, and it does no harm.
	if !strings.Contains(entry.Message, "`version` is obsolete") {
		*h = append(*h, entry.Message)
	}
	return nil
}
