package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/moby/sys/mountinfo"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

func volumesMountCommand() *cobra.Command {
	var job mountwire.Job
	var snapshot bool
	c := &cobra.Command{Use: "mount [NAMESPACE/]NAME DIRECTORY", Args: cobra.ExactArgs(2),
		Short: "Mount the files of a claim or a snapshot on this machine",
		Long: `Mounts the live files of a claim's volume on a directory, whichever peer has them, while pods
go on using them. The mount stays in the background until umount, and hides what the directory
has until then. It follows the volume through moves and failovers. While the volume cannot be
reached, programs get the error "Host is down".

File locks hold between the mount and the pods. SQLite in WAL mode can only read through it.
` + claimNames,
		Example: `  rookery volumes mount shop/data /mnt/data
  rookery volumes mount --snapshot shop/before-upgrade /mnt/old`}
	c.RunE = func(c *cobra.Command, args []string) error {
		if snapshot && (isPath(args[0]) || strings.Contains(args[0], "/.")) {
			return fmt.Errorf("--snapshot needs the name of one: `rookery volumes points %s` lists them", args[0])
		}
		var namespace, name string
		var err error
		if snapshot {
			namespace, name, err = snapshotArgument(c, args[0])
		} else {
			namespace, name, err = claimArgument(c, args[0])
		}
		if err != nil {
			return err
		}
		if job.Dir, err = mountDirectory(args[1], c.ErrOrStderr()); err != nil {
			return err
		}
		client, err := dialVolumes()
		if err != nil {
			return err
		}
		if err := mountAccess(c.Context(), client, &job); err != nil {
			return err
		}
		job.Source, job.Shown = namespace+"/"+name, shownKey(namespace+"/"+name)
		job.Route = adminwire.Prefix + "mounts/" + url.PathEscape(namespace) + "/" + url.PathEscape(name)
		if snapshot {
			job.Route, job.ReadOnly = job.Route+"?snapshot", true
		} else if job.ReadOnly {
			job.Route += "?readonly"
		} else if err := client.transfer().Provision(c.Context(), namespace, name); err != nil {
			return err
		}
		// The mount itself tells of a claim that cannot be read.
		if claim, err := client.transfer().API.CoreV1().PersistentVolumeClaims(namespace).Get(c.Context(), name, metav1.GetOptions{}); err == nil {
			if f := folder.StatusOf(claim); f.State == folder.Released && !snapshot {
				fmt.Fprintf(c.ErrOrStderr(), "Warning: its project is down, and %s has the current data. Make changes there.\n",
					printable.Line(f.Peer+":"+f.Path))
			}
		}
		return runMount(c.Context(), job, c.OutOrStdout())
	}
	claimNamespaceFlag(c)
	c.Flags().BoolVar(&snapshot, "snapshot", false, "mount the VolumeSnapshot of that name, read-only")
	c.Flags().BoolVar(&job.ReadOnly, "read-only", false, "refuse all changes")
	c.Flags().BoolVar(&job.AllowOther, "allow-other", false, "let other users in, as far as the files' modes allow")
	c.Flags().BoolVar(&job.Foreground, "foreground", false, "stay and log until it is unmounted; Ctrl-C unmounts")
	return c
}

// mountDirectory returns the absolute path of a directory on which a volume can be mounted.
func mountDirectory(arg string, warnings io.Writer) (string, error) {
	dir, err := filepath.Abs(arg)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	var entries []os.DirEntry
	if err == nil {
		entries, err = os.ReadDir(dir)
	}
	if errors.Is(err, syscall.ENOTCONN) || errors.Is(err, syscall.EHOSTDOWN) {
		return "", fmt.Errorf("an earlier mount is still on %s: run `umount %[1]s` first", arg)
	} else if err != nil {
		return "", fmt.Errorf("%w: name a directory that exists", err)
	}
	if mounted, err := mountinfo.Mounted(dir); err != nil {
		return "", err
	} else if mounted {
		return "", fmt.Errorf("something is mounted on %s: run `umount %[1]s` first, or name another directory", arg)
	}
	if len(entries) > 0 {
		fmt.Fprintf(warnings, "Warning: %s is not empty. Its own files are hidden while the volume is mounted.\n", arg)
	}
	return dir, nil
}

// mountAccess gives a job the kubeconfig's credentials and server, and the other peers for when that one is away.
func mountAccess(ctx context.Context, client volumeClient, job *mountwire.Job) error {
	cfg, err := adminConfig()
	if err == nil {
		err = rest.LoadTLSFiles(cfg)
	}
	if err != nil {
		return err
	}
	if len(cfg.CertData) == 0 && cfg.BearerToken == "" {
		return errors.New("a mount cannot run a login plugin: use a kubeconfig from `rookery kubeconfig`, or --token")
	}
	job.CA, job.Cert, job.Key, job.Token = cfg.CAData, cfg.CertData, cfg.KeyData, cfg.BearerToken
	job.Servers, job.ServerName, job.Insecure = []string{strings.TrimSuffix(cfg.Host, "/")}, cfg.ServerName, cfg.Insecure
	server, err := url.Parse(cfg.Host)
	if err != nil {
		return err
	}
	peers, err := client.Peers(ctx)
	for _, p := range peers {
		if !p.Self && !p.Witness && !cfg.Insecure {
			job.Servers = append(job.Servers, "https://"+net.JoinHostPort(p.Address, server.Port()))
		}
	}
	return err
}

// runMount returns when the volume is mounted; in the foreground, when it is unmounted again.
func runMount(ctx context.Context, job mountwire.Job, out io.Writer) error {
	program, err := embedded.Mount.Unpack()
	if err != nil {
		return err
	}
	input, err := json.Marshal(job)
	if err != nil {
		return err
	}
	var failure bytes.Buffer
	cmd := exec.Command(program, "attach", job.Source, job.Dir)
	cmd.Stdin, cmd.Stderr, cmd.Dir = bytes.NewReader(input), &failure, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: !job.Foreground}
	output, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Signal(syscall.SIGTERM) })() // it may have ended
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if fmt.Fprintln(out, lines.Text()); !job.Foreground {
			return nil
		}
	}
	if err = cmd.Wait(); err != nil && failure.Len() > 0 {
		return fmt.Errorf("mount %s: %s", job.Shown, bytes.TrimSpace(failure.Bytes()))
	}
	return err
}

// snapshotArgument also takes a name as `volumes points` prints it, which is of the working directory's project.
func snapshotArgument(c *cobra.Command, arg string) (namespace, name string, err error) {
	if name, listed := strings.CutPrefix(arg, restorepoint.Snapshot+"/"); listed {
		arg = name
	}
	if dir := projectDirectory(); dir != "" && !strings.Contains(arg, "/") && !c.Flag("namespace").Changed {
		namespace, err = projectNamespace(c.Context(), dir)
		return namespace, arg, err
	}
	return namespacedArgument(c, "snapshot", arg)
}
