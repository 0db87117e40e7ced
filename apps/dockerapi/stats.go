package dockerapi

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"time"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// statistics is an answer of `docker stats`: a sample, and the CPU time of the sample before it.
type statistics struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	OSType string `json:"os_type"`
	dockerwire.Sample
	PreRead time.Time           `json:"preread"`
	PreCPU  dockerwire.CPUStats `json:"precpu_stats"`
}

// stats sends a sample each second. Without a stream it sends the second sample, from which a client can compute a rate,
// or with one-shot the first.
func (s *server) stats(w http.ResponseWriter, r *http.Request, c *instance) error {
	stream, oneShot := r.FormValue("stream") == "" || isSet(r, "stream"), isSet(r, "one-shot")
	if stream && oneShot {
		return fail(http.StatusBadRequest, "cannot have stream=true and one-shot=true")
	}
	now := statistics{ID: c.ID, Name: "/" + c.Name, OSType: "linux"}
	for sample, err := range s.samples(r.Context(), c) {
		if err != nil {
			return err
		}
		now.PreRead, now.PreCPU, now.Sample = now.Read, now.CPU, sample
		if !stream && !oneShot && now.PreRead.IsZero() && !now.Read.IsZero() {
			continue
		}
		if err := errors.Join(send(w, now), flush(w)); err != nil || !stream {
			return err
		}
	}
	return nil
}

// idleSamples is how many zero samples are sent before a container that does not run is looked up again.
const idleSamples = 5

// samples follows a container from run to run, until it is removed. It yields zero samples while the container does not
// run, or its peer does not answer.
func (s *server) samples(ctx context.Context, c *instance) iter.Seq2[dockerwire.Sample, error] {
	return func(yield func(dockerwire.Sample, error) bool) {
		for {
			for sample, err := range s.cluster.samplesOfRun(ctx, c) {
				if !yield(sample, err) || err != nil {
					return
				}
			}
			for range idleSamples {
				if ctx.Err() != nil || !yield(dockerwire.Sample{}, nil) || !backoff.Sleep(ctx, dockerwire.SampleInterval) {
					return
				}
			}
			var err error
			if c, err = s.find(ctx, c.ID); err != nil {
				if codeOf(err) != http.StatusNotFound {
					yield(dockerwire.Sample{}, err)
				}
				return
			}
		}
	}
}

// samplesOfRun yields the samples that a container's peer sends, until the run or the connection ends.
func (c Caller) samplesOfRun(ctx context.Context, of *instance) iter.Seq2[dockerwire.Sample, error] {
	return func(yield func(dockerwire.Sample, error) bool) {
		if !of.Up() || of.Unreachable {
			return
		}
		answer, err := c.open(ctx, http.MethodGet, dockerwire.StatsPath(of.Namespace, of.Pod.Name)+"?container="+of.Spec.Name, nil)
		if err != nil {
			if code := codeOf(err); code != http.StatusNotFound && code != http.StatusServiceUnavailable {
				yield(dockerwire.Sample{}, err)
			}
			return
		}
		defer answer.Body.Close()
		for from := json.NewDecoder(answer.Body); ; {
			var sample dockerwire.Sample
			if from.Decode(&sample) != nil || !yield(sample, nil) {
				return
			}
		}
	}
}
