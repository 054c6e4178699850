package guide

import _ "github.com/jackc/pgx/v5/stdlib"
