package deviceplugin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/fsnotify/fsnotify"
	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

// Drivers takes those of dynamic resource allocation. Package dra has it.
type Drivers interface {
	// Register accepts a driver, which is to be followed until follow returns. registered tells whether it still asks to be.
	Register(name string, services []string, conn *grpc.ClientConn, registered func() bool) (follow func(context.Context), _ error)
}

// watchRegistry greets the plugins that register by putting a socket into a directory, now and later.
func (s *Server) watchRegistry(dir string) error {
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return err
	}
	if err := s.discover(watcher, dir); err != nil {
		return errors.Join(err, watcher.Close())
	}
	s.Go(func(ctx context.Context) {
		defer watcher.Close()
		for ctx.Err() == nil {
			var err error
			select {
			case <-ctx.Done():
			case err = <-watcher.Errors:
			case event := <-watcher.Events:
				if event.Has(fsnotify.Create) {
					err = s.discover(watcher, event.Name)
				}
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				s.Manager.cfg.Log.Warn("watch for plugins", "dir", dir, "err", err)
			}
		}
	})
	return nil
}

// discover watches the directories at and below a path, and greets the sockets.
func (s *Server) discover(watcher *fsnotify.Watcher, root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return watcher.Add(path)
		case entry.Type() == fs.ModeSocket && !strings.HasPrefix(entry.Name(), "."):
			s.Go(func(ctx context.Context) {
				if err := s.greet(ctx, path); err != nil && ctx.Err() == nil {
					s.Manager.cfg.Log.Warn("plugin could not register", "socket", path, "err", err)
				}
			})
		}
		return nil
	})
}

// greet asks a plugin what it is, and tells it whether it has been accepted.
func (s *Server) greet(ctx context.Context, socket string) error {
	conn, err := dial(socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout) // one is for the manager's call
	defer cancel()
	client := registration.NewRegistrationClient(conn)
	info, err := client.GetInfo(ctx, &registration.InfoRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	var refused error
	switch endpoint := cmp.Or(s.Manager.cfg.Dir.resolve(info.Endpoint), socket); info.Type {
	case registration.DevicePlugin:
		refused = s.connectPlugin(ctx, info.Name, info.SupportedVersions, endpoint)
	case registration.DRAPlugin:
		refused = s.connect(endpoint, func(conn *grpc.ClientConn) (func(context.Context), error) {
			return s.Drivers.Register(info.Name, info.SupportedVersions, conn, unchanged(socket))
		})
	default:
		refused = fmt.Errorf("a %.40q is not supported: Rookery takes only device plugins and DRA drivers", info.Type)
	}
	status := &registration.RegistrationStatus{PluginRegistered: refused == nil}
	if refused != nil {
		status.Error = refused.Error()
	}
	_, err = client.NotifyRegistrationStatus(ctx, status)
	return errors.Join(refused, err)
}

// unchanged returns what tells whether a path still is the file that it is now. A new one may get the same inode.
func unchanged(path string) func() bool {
	was, missing := os.Stat(path)
	return func() bool {
		is, err := os.Stat(path)
		return missing == nil && err == nil && os.SameFile(was, is) && was.ModTime().Equal(is.ModTime())
	}
}
