package main

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/node/images"
)

// imageConfig are the settings of images and of the OCI runtimes that run them.
type imageConfig struct {
	images.Policy
	Handlers map[string]string
	copies   bool
	copyRate string
}

func (c *imageConfig) flags(f *pflag.FlagSet) {
	f.IntVar(&c.MaxPulls, "max-parallel-pulls", 3, "how many images are pulled at the same time; 1: one after the other")
	f.IntVar(&c.High, "image-gc-high", 0, "percent of the disk at which unused images are removed; 100: never "+
		"(default: 85, but not while 4 GiB are free)")
	f.IntVar(&c.Low, "image-gc-low", 80, "percent of the disk down to which unused images are removed")
	f.Var(cli.DurationOrZero(&c.MinAge, 2*time.Minute), "image-min-age",
		"how long an image stays at least after it was pulled or used")
	f.Var(cli.DurationOrZero(&c.MaxAge, 0), "image-max-age",
		"how long an image stays that nothing uses, however empty the disk (default: for ever)")
	f.StringSliceVar(&c.Pinned, "pinned-images", nil, "images that are never removed, as they are named in pods or with * for any characters")
	f.BoolVar(&c.copies, "copy-images", true, "copy the images of pods that run elsewhere and could come to this peer")
	f.StringVar(&c.copyRate, "image-copy-rate", "5Mi", "bytes a second at which --copy-images copies")
	f.Var(cli.DurationOrZero(&c.CheckEvery, 24*time.Hour), "image-check-interval",
		"how often the leader asks registries for newer images of running tags; 0: never")
	f.StringToStringVar(&c.Handlers, "runtime-handlers", nil, "handlers of RuntimeClasses, HANDLER=SOCKET of a Podman service that was started with that OCI runtime")
}

// policy is what the settings say.
func (c *imageConfig) policy() (images.Policy, error) {
	rate, err := resource.ParseQuantity(c.copyRate)
	if err != nil || rate.CmpInt64(1000) < 0 {
		return c.Policy, fmt.Errorf("--image-copy-rate %q: it has to be bytes a second, 1k at least, such as 5Mi; --copy-images=false turns copies off", c.copyRate)
	}
	out := c.Policy
	out.NoCopies, out.CopyRate = !c.copies, rate.Value()
	return out, nil
}

// validate completes Policy.
func (c *imageConfig) validate() (err error) {
	if c.Policy, err = c.policy(); err != nil {
		return err
	}
	if c.CheckEvery != 0 && c.CheckEvery < time.Second {
		return fmt.Errorf("--image-check-interval %s: it has to be 1s at least, or 0 for never", c.CheckEvery)
	}
	if c.High > 0 && c.Low > c.High {
		return fmt.Errorf("--image-gc-high %d is below image-gc-low %d, down to which images are removed: set that lower, too", c.High, c.Low)
	}
	if _, err := c.WithDefaults(); err != nil {
		return fmt.Errorf("%w (see the settings image-gc-high, image-gc-low, image-min-age, image-max-age and max-parallel-pulls)", err)
	}
	for handler, socket := range c.Handlers {
		if !filepath.IsAbs(socket) {
			return fmt.Errorf("--runtime-handlers %s=%s: the socket has to be an absolute path", handler, socket)
		}
	}
	return nil
}
