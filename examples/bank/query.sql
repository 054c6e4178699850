-- name: AddToBalance :one
UPDATE accounts SET cents = cents + $2 WHERE owner = $1 RETURNING cents;

-- name: CreateTransfer :one
INSERT INTO transfers (sender, recipient, cents) VALUES ($1, $2, $3) RETURNING *;
