package guide

import (
	"context"
	"database/sql"
	"errors"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

var (
	ctx context.Context
	db  *sql.DB
)
