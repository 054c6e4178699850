package rpc

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

func orderType(t *testing.T) protoreflect.MessageDescriptor {
	t.Helper()
	const schema = `name: "order.proto" syntax: "proto2"
		message_type {
			name: "Order"
			field { number: 1 name: "order_id" type: TYPE_STRING default_value: "unset" }
			field { number: 2 name: "parent" type: TYPE_MESSAGE type_name: ".Order" }
			field { number: 3 name: "parts" type: TYPE_MESSAGE type_name: ".Order" label: LABEL_REPEATED }
			field { number: 4 name: "tags" type: TYPE_STRING label: LABEL_REPEATED }
			field { number: 5 name: "digest" type: TYPE_BYTES }
		}`
	var source descriptorpb.FileDescriptorProto
	if err := prototext.Unmarshal([]byte(schema), &source); err != nil {
		t.Fatal(err)
	}
	file, err := protodesc.NewFile(&source, nil)
	if err != nil {
		t.Fatal(err)
	}
	return file.Messages().Get(0)
}

func TestDeclaredDefaultIsNotAKey(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		``:                             "",
		`parent {}`:                    "",
		`parent { order_id: "" }`:      "",
		`parent { order_id: "unset" }`: "",
		`parent { order_id: "o-1" }`:   "o-1",
	} {
		order := dynamicpb.NewMessage(orderType(t))
		if err := prototext.Unmarshal([]byte(text), order); err != nil {
			t.Fatal(err)
		}
		if got, err := readKeyField(order, "parent.order_id"); got != want || err != nil {
			t.Errorf("{%s}: got %q and %v, want %q", text, got, err, want)
		}
	}
}

// Creating the field's parent would change the fingerprint of a call whose key is in the metadata.
func TestReadingAnUnsetKeyFieldLeavesTheRequestUnchanged(t *testing.T) {
	t.Parallel()
	request := new(descriptorpb.FileDescriptorProto)
	if key, err := readKeyField(request, "options.go_package"); key != "" || err != nil || proto.Size(request) != 0 {
		t.Errorf("got %q, %v, and the request {%v}, want no key and an empty request", key, err, request)
	}
}

func TestKeyFieldMustBeASingleString(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"orderId":        `Order has no field "orderId"`,
		"parent.id":      `Order has no field "id"`,
		"order_id.value": "Order.order_id is not a message",
		"parent":         "Order.parent has type message",
		"digest":         "Order.digest has type bytes",
		"tags":           "Order.tags is a list",
		"parts.order_id": "Order.parts is a list",
	} {
		if _, err := findStringField(orderType(t), path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
	}
}
