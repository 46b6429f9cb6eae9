#include "tests/fuzz/frame_traversal.hpp"

#include "messages/well_formed.hpp"

#include <capnp/dynamic.h>
#include <capnp/schema.h>

#include <vector>

#include "messages/frame.capnp.h"
#include "messages/leader_follower.capnp.h"
#include "messages/link.capnp.h"
#include "messages/request.capnp.h"
#include "messages/snapshot.capnp.h"
#include "messages/status.capnp.h"

namespace understudy::fuzz {

namespace {

template <class... Bodies>
std::vector<capnp::StructSchema> schemas_of() {
  ((void)&frame_type_registration<Bodies>, ...);
  return {capnp::Schema::from<Bodies>()...};
}

const std::vector<capnp::StructSchema>& known_schemas() {
  using namespace understudy::message;
  static const auto known =
      schemas_of<Hello, HelloRejected, Heartbeat, Leave, OpenSession, SessionOpened, SubmitBatch,
                 ReplyBatch, LeaderChanged, WatchLeader, CancelRequests, VoteRequest, VoteReply,
                 AppendRequest, AppendReply, TimeoutNow, LogEntry, NodeStatus, ServiceStatus,
                 StatusRequest, SnapshotChunk, SnapshotReply, SnapshotRequest>();
  return known;
}

class field_traverser {
 public:
  explicit field_traverser(std::size_t values_max) : remaining_(values_max) {}

  void read(capnp::DynamicValue::Reader value) {
    if (remaining_ == 0) return;
    --remaining_;
    switch (value.getType()) {
      case capnp::DynamicValue::STRUCT: return read_struct(value.as<capnp::DynamicStruct>());
      case capnp::DynamicValue::LIST: return read_list(value.as<capnp::DynamicList>());
      case capnp::DynamicValue::TEXT: return touch(value.as<capnp::Text>().asBytes());
      case capnp::DynamicValue::DATA: return read_data(value.as<capnp::Data>());
      case capnp::DynamicValue::ANY_POINTER:
        (void)value.as<capnp::AnyPointer>().targetSize();
        return;
      default: return;
    }
  }

  void read_struct(capnp::DynamicStruct::Reader of) {
    for (auto field : of.getSchema().getNonUnionFields()) read(of.get(field));
    KJ_IF_MAYBE (field, of.which()) read(of.get(*field));
  }

 private:
  void read_list(capnp::DynamicList::Reader list) {
    for (unsigned i = 0; i < list.size() && remaining_ > 0; ++i) read(list[i]);
  }

  // Data fields can contain nested messages, such as log entries and records.
  void read_data(capnp::Data::Reader data) {
    touch(data);
    const auto words = data.size() / sizeof(capnp::word);
    if (words == 0 || reinterpret_cast<std::uintptr_t>(data.begin()) % sizeof(capnp::word) != 0)
      return;
    kj::ArrayPtr<const capnp::word> inner{reinterpret_cast<const capnp::word*>(data.begin()),
                                          words};
    const auto entry = capnp::Schema::from<message::LogEntry>();
    if (!is_well_formed(entry, inner)) return;
    capnp::FlatArrayMessageReader reader{inner, {kj::maxValue}};
    read_struct(reader.getRoot<capnp::DynamicStruct>(entry));
  }

  // Reads every byte, so that a sanitizer detects data that lies outside the message.
  void touch(kj::ArrayPtr<const kj::byte> bytes) {
    for (auto each : bytes) sum_ = sum_ + each;
  }

  std::size_t remaining_;
  volatile unsigned sum_ = 0;
};

}  // namespace

void traverse_frame(const frame& f, std::size_t values_max) {
  capnp::FlatArrayMessageReader reader{f.words(), {kj::maxValue}};
  auto body = reader.getRoot<message::Envelope>().getBody();
  for (const auto& schema : known_schemas())
    if (schema.getProto().getId() == f.type())
      field_traverser{values_max}.read_struct(body.getAs<capnp::DynamicStruct>(schema));
}

}  // namespace understudy::fuzz
