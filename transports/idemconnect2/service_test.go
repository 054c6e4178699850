package idemconnect2_test

import (
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// This file stands in for the example's generated code. Borrowing a service from gRPC's module
// instead would make every user of idemconnect2 download gRPC.

func init() { //nolint:gochecknoinits // generated code registers its services this way too
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name:       new("shop/v1/payments.proto"),
		Package:    new("shop.v1"),
		Dependency: []string{"google/protobuf/wrappers.proto"},
		Service: []*descriptorpb.ServiceDescriptorProto{{
			Name: new("Payments"),
			Method: []*descriptorpb.MethodDescriptorProto{{
				Name:       new("Charge"),
				InputType:  new(".google.protobuf.Int64Value"),
				OutputType: new(".google.protobuf.StringValue"),
			}},
		}},
	}, protoregistry.GlobalFiles)
	if err == nil {
		err = protoregistry.GlobalFiles.RegisterFile(file)
	}
	if err != nil {
		panic(err)
	}
}
