package guide

import (
	"context"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
)

var (
	ctx    context.Context
	db     *mongo.Database
	orders *idem.Operation
)
