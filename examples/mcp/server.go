package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemmcp"
)

const payTool = "pay"

// bank makes the charges.
type bank struct {
	db    *sqlx.DB
	crash bool
}

type invoice struct {
	Invoice string `json:"invoice" jsonschema:"the number of the invoice"`
}

// serve offers the tools over stdin and stdout, until the agent closes the connection.
func serve(ctx context.Context, database string, g idem.Guarantee, crash bool) error {
	db, err := sqlx.Open("sqlite", idemsql.SQLiteDSN(database))
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS charges (invoice TEXT NOT NULL)"); err != nil {
		return err
	}
	store, err := idemsql.Open(ctx, db)
	if err != nil {
		return err
	}
	opts := []idem.OperationOption{idem.WithWait(time.Minute)} // wait until the lease of a killed server expires
	if crash && g != idem.ExactlyOnce {
		opts = append(opts, idem.WithLeaseTTL(2*time.Second)) // keep that wait short
	}
	payments, err := idem.New("payments", store, g, opts...)
	if err != nil {
		return err
	}

	b := &bank{db, crash}
	server := mcp.NewServer(&mcp.Implementation{Name: "payments"}, nil)
	pay := &mcp.Tool{Name: payTool, Description: "Pays an invoice."}
	if err := idemmcp.AddTool(server, pay, payments, b.pay, idemmcp.WithStatusTool("payment_status")); err != nil {
		return err
	}
	mcp.AddTool(server, &mcp.Tool{Name: "payment_status", Description: "Reports how many times the customer was charged for an invoice."}, b.status)
	return server.Run(ctx, &mcp.StdioTransport{})
}

// pay charges the customer, using the call's transaction under ExactlyOnce.
func (b *bank) pay(ctx context.Context, _ *mcp.CallToolRequest, in invoice) (*mcp.CallToolResult, any, error) {
	var db sqlx.ExecerContext = b.db
	if tx, ok := idemsql.Tx(ctx); ok {
		db = tx
	}
	if _, err := db.ExecContext(ctx, "INSERT INTO charges (invoice) VALUES (?)", in.Invoice); err != nil {
		return nil, nil, err
	}
	if b.crash {
		if self, err := os.FindProcess(os.Getpid()); err == nil {
			_ = self.Kill()
		}
		select {} // wait for the signal
	}
	return text("invoice %s is paid", in.Invoice), nil, nil
}

func (b *bank) status(ctx context.Context, _ *mcp.CallToolRequest, in invoice) (*mcp.CallToolResult, any, error) {
	if strings.TrimSpace(in.Invoice) == "" { // the answer "0" would make the agent pay again
		return nil, nil, errors.New("the invoice number must not be blank")
	}
	var n int
	err := b.db.GetContext(ctx, &n, "SELECT COUNT(*) FROM charges WHERE invoice = ?", in.Invoice)
	return text("charges: %d", n), nil, err
}

func text(format string, args ...any) *mcp.CallToolResult {
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprintf(format, args...)}}}
}
