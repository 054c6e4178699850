package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"testing"
)

type noServer struct{ sqldriver.Connector }

func (noServer) Connect(context.Context) (sqldriver.Conn, error) { return nil, errors.ErrUnsupported }

// If this test fails, Go has changed sql.DB, and stores on such pools ask only through them.
func TestConnectorOfAPoolIsFound(t *testing.T) {
	t.Parallel()
	connector := new(noServer)
	db := sql.OpenDB(connector)
	defer db.Close()
	if got := unexportedConnectorField(db); got != connector {
		t.Errorf("got %v, want the connector of the pool", got)
	}
}

func TestChangedPoolHasNoConnector(t *testing.T) {
	t.Parallel()
	if got := unexportedConnectorField(&struct{ opener sqldriver.Connector }{noServer{}}); got != nil {
		t.Errorf("without the field: got %v, want nil", got)
	}
	if got := unexportedConnectorField(&struct{ connector noServer }{}); got != nil {
		t.Errorf("with another type: got %v, want nil", got)
	}
}
