// Package jail is the program's end of a run that the daemon has started (apps/delivery/supervise). It reads the Job, gives
// up the machine's files and root's rights, does the work, and writes the Result. A repository's charts and
// kustomizations are thus rendered where there is nothing to read but their own files.
package jail

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"

	"k8s.io/klog/v2"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// Once is the work of a run.
type Once func(context.Context, delivery.Job, *slog.Logger) (delivery.Result, error)

// Main does one run and returns the exit code. It logs JSON lines to standard error, of which the last one says why a
// run has failed. The process must be root, in a mount namespace of its own. It exits when its standard input ends:
// so it never outlives the daemon, however that ends.
func Main(once Once) (exitCode int) {
	answer := os.Stdout
	os.Stdout = os.Stderr // what a library prints is no part of the Result
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, nil)))
	log.SetOutput(io.Discard)                         // Helm warns there, with values that may be decrypted ones
	klog.SetSlogLogger(slog.New(slog.DiscardHandler)) // client-go logs what it also returns
	if err := serve(once, os.Stdin, answer); err != nil {
		slog.Error(delivery.JobFailed, "err", err)
		return 1
	}
	return 0
}

func serve(once Once, in io.Reader, out io.Writer) error {
	var job delivery.Job
	if err := json.NewDecoder(in).Decode(&job); err != nil {
		return fmt.Errorf("read the job: %w", err)
	}
	go func() {
		_, err := io.Copy(io.Discard, in)
		slog.Error(delivery.JobFailed, "err", "the daemon has ended", "read", err)
		os.Exit(1) // every step may be killed anywhere
	}()
	if err := enter(job.Dir, job.Offline); err != nil {
		return fmt.Errorf("enter the jail: %w", err)
	}
	job.Dir = workDir
	result, err := once(context.Background(), job, slog.Default())
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(result)
}
