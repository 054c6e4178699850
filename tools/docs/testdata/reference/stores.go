package guide

import (
	"context"
	"database/sql"
	"errors"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemconfig"
)

var (
	ctx       context.Context
	db        *sql.DB
	store     driver.Driver
	config    idemconfig.Config
	sendEmail func(context.Context) error
)
