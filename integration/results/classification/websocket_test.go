package classification_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gorilla/websocket"

	"github.com/idem-go/idem/internal/testenv"
)

func TestClosedWebSocketIsTransientUnlessTheMessageWasRejected(t *testing.T) {
	t.Parallel()
	table{
		"cut":              {readUntilClosed(t, websocket.CloseAbnormalClosure), transient},
		"no reply":         {readUntilClosed(t, websocket.CloseNormalClosure), transient},
		"going away":       {readUntilClosed(t, websocket.CloseGoingAway), transient},
		"internal error":   {readUntilClosed(t, websocket.CloseInternalServerErr), transient},
		"try again later":  {readUntilClosed(t, websocket.CloseTryAgainLater), transient},
		"write when ended": {websocket.ErrCloseSent, transient},
		"too big":          {readUntilClosed(t, websocket.CloseMessageTooBig), domain},
	}.check(t)
}

// readUntilClosed returns the error of a client whose server closes the connection with the code.
func readUntilClosed(t *testing.T, code int) error {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := new(websocket.Upgrader).Upgrade(w, r, nil)
		if err != nil {
			return
		}
		if code != websocket.CloseAbnormalClosure { // that code stands for a missing message
			_ = c.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(code, ""))
		}
		_ = c.Close()
	}))
	defer server.Close()

	c, response, err := new(websocket.Dialer).DialContext(t.Context(), "ws://"+server.Listener.Addr().String(), nil)
	testenv.Must(t, err)
	defer response.Body.Close()
	defer c.Close()

	_, _, err = c.ReadMessage()
	return err
}
