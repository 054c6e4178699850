// Command start is the payment service of docs/getting-started.md.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemhttp"
)

func main() {
	ctx := context.Background()
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	check(err)
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS payments (id SERIAL PRIMARY KEY, cents INTEGER NOT NULL)")
	check(err)

	store, err := idemsql.Open(ctx, db) // creates the tables that idem needs
	check(err)
	payments, err := idem.NewOperation("payments", store, idem.ExactlyOnce, idem.Strict())
	check(err)
	check(payments.Verify(ctx))                                         // fails if the settings of the database cannot uphold ExactlyOnce
	protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal()) // all clients share their keys
	check(err)

	http.Handle("POST /payments", protect(http.HandlerFunc(pay)))
	log.Println("listening on localhost:8080")
	server := http.Server{Addr: "localhost:8080", ReadHeaderTimeout: 10 * time.Second}
	check(server.ListenAndServe())
}

// pay books a payment. idem has begun a transaction for it, and commits it together with the response.
func pay(w http.ResponseWriter, r *http.Request) {
	var payment struct {
		Cents int `json:"cents"`
	}
	if err := json.NewDecoder(r.Body).Decode(&payment); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	tx, ok := idemsql.Tx(r.Context())
	if !ok { // only an ExactlyOnce operation has a transaction
		http.Error(w, "the request has no transaction", http.StatusInternalServerError)
		return
	}
	var id int
	err := tx.QueryRowContext(r.Context(), "INSERT INTO payments (cents) VALUES ($1) RETURNING id", payment.Cents).Scan(&id)
	if err != nil {
		http.Error(w, "the payment was not booked", http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusCreated)
	fmt.Fprintf(w, `{"payment":%d}`+"\n", id)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
