package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/keda"
	"github.com/workpulling/workpulling/test/rabbitserver"
)

// enableManagement makes the broker start with its HTTP API, from which KEDA reads the queue's length.
func (b *bench) enableManagement(context.Context) error {
	port, err := testkit.FindPort()
	if err != nil {
		return err
	}
	b.managementURL = "http://" + rabbitserver.Username + ":" + rabbitserver.Password + "@" + net.JoinHostPort(b.host, strconv.Itoa(port))
	config := filepath.Join(b.dir, "management.conf")
	return errors.Join(
		os.WriteFile(config, fmt.Appendf(nil, "management.tcp.ip = %s\nmanagement.tcp.port = %d\n", b.host, port), 0o600),
		os.Setenv("RABBITMQ_CONFIG_FILES", config),
		os.Setenv("RABBITMQ_ENABLED_PLUGINS", "rabbitmq_management"),
	)
}

func (b *bench) installKEDA(ctx context.Context) error {
	say("installing KEDA; the first build is slow")
	_, err := keda.Install(ctx, b.kubectl, ".", b.images) // it is removed with the cluster
	return err
}
