package mongocluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

const loopback = "127.0.0.1"

var errEnded = errors.New("the server has ended")

// Server is one mongod or mongos. Start and Kill must not be called concurrently with other
// methods.
type Server struct {
	Address string // host:port

	program   string
	arguments []string
	dir       string

	process *os.Process
	ended   chan struct{}
}

func newServer(config Config, program, name string) *Server {
	port := strconv.Itoa(config.Port())

	return &Server{
		Address: net.JoinHostPort(loopback, port),
		program: filepath.Join(filepath.Dir(config.Mongod), program),
		dir:     filepath.Join(config.Dir, name),
		arguments: []string{
			"--bind_ip", cmp.Or(config.Bind, loopback),
			"--port", port,
			"--nounixsocket",
			"--quiet",
			"--slowms=10000",
			"--setParameter=enableTestCommands=1",
			"--setParameter=diagnosticDataCollectionEnabled=false", // it keeps an idle server busy
		},
	}
}

// Start starts the server with the data that it had, and waits until it answers.
func (s *Server) Start(ctx context.Context) error {
	if err := s.spawn(ctx); err != nil {
		return err
	}

	return until(ctx, func() error {
		if !s.running() {
			return fmt.Errorf("%w, see %s", errEnded, s.Log())
		}

		_, err := s.Run(ctx, bson.D{{Key: "ping", Value: 1}})

		return err
	})
}

func (s *Server) spawn(ctx context.Context) error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("create the folder of a server: %w", err)
	}

	log, err := os.OpenFile(s.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open the log of a server: %w", err)
	}
	defer log.Close()

	command := exec.CommandContext(context.WithoutCancel(ctx), s.program, s.arguments...) //nolint:gosec // the developer chooses the program
	command.Stdout = log
	command.Stderr = log
	endWithParent(command)

	if err := command.Start(); err != nil {
		return fmt.Errorf("start a server: %w", err)
	}

	ended := make(chan struct{})
	s.process = command.Process
	s.ended = ended

	go func() {
		_ = command.Wait()

		close(ended)
	}()

	return nil
}

// Kill ends the server with SIGKILL, if it runs, and waits for its end.
func (s *Server) Kill() {
	if s.running() {
		_ = s.process.Kill()
		<-s.ended
	}
}

// Ended returns a channel that is closed when the process that was started last has ended.
func (s *Server) Ended() <-chan struct{} { return s.ended }

// Log returns the path of the file with the server's output.
func (s *Server) Log() string { return s.dir + ".log" }

func (s *Server) running() bool {
	select {
	case <-s.ended:
		return false
	default:
		return s.process != nil
	}
}

// Run sends a command to the database "admin" of this server, and returns the reply.
func (s *Server) Run(ctx context.Context, command bson.D) (bson.Raw, error) {
	const patience = 10 * time.Second

	client, err := mongo.Connect(options.Client().SetHosts([]string{s.Address}).SetDirect(true).SetServerSelectionTimeout(patience))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", s.Address, err)
	}
	defer func() { _ = client.Disconnect(ctx) }()

	reply, err := client.Database("admin").RunCommand(ctx, command).Raw()
	if err != nil {
		return nil, fmt.Errorf("%s on %s: %w", command[0].Key, s.Address, err)
	}

	return reply, nil
}
