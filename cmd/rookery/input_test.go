package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func TestInterruptibleInputArrivesWhole(t *testing.T) {
	if err := iotest.TestReader(interruptible(t.Context(), strings.NewReader("files")), []byte("files")); err != nil {
		t.Error(err)
	}
}

func TestAnImportEndsWhileItsInputStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stalled, sender := io.Pipe()
		defer sender.Close()
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, interrupt)
		c := volumesImportCommand()
		c.SetArgs([]string{"-", "shop/data"})
		c.SetIn(stalled)
		c.SilenceErrors, c.SilenceUsage = true, true
		if err := c.ExecuteContext(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
}
