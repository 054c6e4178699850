package guide

import (
	"context"
	"errors"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
)

var (
	ctx      context.Context
	payments *idem.Operation
)
