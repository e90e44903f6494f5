// Package rabbitserver runs a private node of RabbitMQ for tests and benchmarks.
// This package is plumbing for Workpulling's own tests.
package rabbitserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/testkit"
)

// The credentials of the node's administrator.
const Username, Password = "app", "app-password"

// NoSpinning keeps the Erlang scheduler from burning the cores that it shares with the clients.
const NoSpinning = "+sbwt none +sbwtdcpu none +sbwtdio none"

// envBinaries names a directory with the programs of RabbitMQ and Erlang to use instead of Debian's.
const envBinaries = "WORKPULLING_RABBITMQ_BINARIES"

// Options describe a node.
type Options struct {
	// Dir holds the node's data and its log, server.log.
	Dir string
	// Host is the IP address of its AMQP listeners. The default is 127.0.0.1.
	Host string
	// Certificate and Key, in PEM, add a listener with TLS.
	Certificate, Key []byte
}

// Server is a running node.
type Server struct {
	// Address and TLSAddress are host:port.
	Address, TLSAddress string

	dir, program string
	environment  []string
	epmd, node   *testkit.Process
}

// Program returns the script that runs as whoever starts it. That in Debian's PATH changes the user.
func Program() (string, error) {
	if dir := os.Getenv(envBinaries); dir != "" {
		return exec.LookPath(filepath.Join(dir, "rabbitmq-server"))
	}
	found, err := filepath.Glob("/usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin/rabbitmq-server")
	if err != nil || len(found) == 0 {
		return "", errors.New("RabbitMQ is not installed: hack/setup.sh brokers")
	}
	return slices.Max(found), nil
}

// Start returns when the node answers.
func Start(ctx context.Context, options Options) (*Server, error) {
	program, err := Program()
	if err != nil {
		return nil, err
	}
	var ports []string
	for range 4 {
		port, err := testkit.FindPort()
		if err != nil {
			return nil, err
		}
		ports = append(ports, strconv.Itoa(port))
	}
	host, path := cmp.Or(options.Host, "127.0.0.1"), func(name string) string { return filepath.Join(options.Dir, name) }
	s := &Server{Address: net.JoinHostPort(host, ports[0]), dir: options.Dir, program: program}
	config := fmt.Sprintf("listeners.tcp.1 = %s\ndefault_user = %s\ndefault_pass = %s\n", s.Address, Username, Password)
	if options.Certificate != nil {
		s.TLSAddress = net.JoinHostPort(host, ports[1])
		config += fmt.Sprintf("listeners.ssl.1 = %s\nssl_options.certfile = %s\nssl_options.keyfile = %s\nssl_options.verify = verify_none\n",
			s.TLSAddress, path("tls.crt"), path("tls.key"))
	}
	for name, content := range map[string][]byte{"rabbitmq.conf": []byte(config), "tls.crt": options.Certificate, "tls.key": options.Key} {
		if err := os.WriteFile(path(name), content, 0o600); err != nil {
			return nil, err
		}
	}
	s.environment = append(os.Environ(),
		"PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"), "HOME="+options.Dir, "RABBITMQ_NODENAME=test@localhost",
		"RABBITMQ_DIST_PORT="+ports[2], "ERL_EPMD_PORT="+ports[3], "ERL_EPMD_ADDRESS=127.0.0.1",
		"RABBITMQ_MNESIA_BASE="+path("mnesia"), "RABBITMQ_LOG_BASE="+path("log"), "RABBITMQ_LOGS=-", "RABBITMQ_LOG=warning",
		"RABBITMQ_ENABLED_PLUGINS_FILE="+path("plugins"), "RABBITMQ_CONFIG_FILE="+path("rabbitmq.conf"), "RABBITMQ_CONF_ENV_FILE="+path("none"),
		"RABBITMQ_PID_FILE="+path("pid"), "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="+NoSpinning+" -kernel inet_dist_use_interface {127,0,0,1}",
		"RABBITMQ_CTL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}")
	// The node would start a daemon that outlives it.
	if s.epmd, err = s.run(filepath.Join(os.Getenv(envBinaries), "epmd"), "-address", "127.0.0.1", "-port", ports[3]); err != nil {
		return nil, err
	}
	if err := s.Restart(ctx); err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// URL is the address without TLS, with the administrator's credentials.
func (s *Server) URL() string { return "amqp://" + Username + ":" + Password + "@" + s.Address + "/" }

// Kill ends the node with SIGKILL.
func (s *Server) Kill() { s.node.Kill() }

// Restart kills the node if it runs, starts it with its data, and returns when it answers.
func (s *Server) Restart(ctx context.Context) (err error) {
	s.Kill()
	if s.node, err = s.run(s.program); err != nil {
		return err
	}
	if err := s.node.AwaitReady(ctx, 3*time.Minute, s.probe); err != nil {
		log, _ := os.ReadFile(filepath.Join(s.dir, "server.log"))
		return fmt.Errorf("RabbitMQ does not answer: %w\n%s", err, log)
	}
	return nil
}

// probe tries both listeners, because that with TLS starts later.
func (s *Server) probe() error {
	conn, err := amqp.Dial(s.URL())
	if err != nil {
		return err
	}
	defer conn.Close()
	socket, err := net.Dial("tcp", cmp.Or(s.TLSAddress, s.Address))
	if err != nil {
		return err
	}
	return socket.Close()
}

// Stop ends all processes of the server.
func (s *Server) Stop() {
	s.node.Kill()
	s.epmd.Kill()
}

// Control runs rabbitmqctl.
func (s *Server) Control(ctx context.Context, arguments ...string) error {
	command := exec.CommandContext(ctx, filepath.Join(filepath.Dir(s.program), "rabbitmqctl"), arguments...)
	command.Env = s.environment
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("rabbitmqctl %s: %w: %s", arguments, err, output)
	}
	return nil
}

func (s *Server) run(program string, arguments ...string) (*testkit.Process, error) {
	command := exec.Command(program, arguments...)
	command.Env = s.environment
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	return testkit.StartLogged(command, filepath.Join(s.dir, "server.log"))
}
