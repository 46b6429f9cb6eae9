#include "actors/testkit/lab/clients/write_tracking.hpp"

#include "actors/entity/builtin_requests.hpp"
#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "messages/text.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace understudy::compare {

namespace {

/// The record kind under which write IDs are stored. See record_kinds.hpp.
constexpr const char* kind_name = "compare";

/// Returns the key of the record that holds the write IDs of `key`. The prefix selects `kind_name`.
std::string write_ids_key(capnp::Data::Reader key) {
  return std::string{'\0'} + kind_name + '\0' + std::string{text_of(key)};
}

/// A record_view decorator that detects whether a request changes any record.
class change_detecting_view final : public record_view {
 public:
  explicit change_detecting_view(record_view& records) : inner_(records) {}

  bool changed() const { return changed_; }

  record_bytes get(std::string_view key) override { return inner_.get(key); }
  std::vector<record_bytes> siblings(std::string_view key) override { return inner_.siblings(key); }
  void put(std::string_view key, std::string value) override {
    changed_ = true;
    inner_.put(key, std::move(value));
  }
  void overwrite(std::string_view key, std::string value) override {
    changed_ = true;
    inner_.overwrite(key, std::move(value));
  }
  void erase(std::string_view key) override {
    changed_ = true;
    inner_.erase(key);
  }
  void clear() override {
    changed_ = true;
    inner_.clear();
  }
  std::uint64_t size() override { return inner_.size(); }
  bool empty() override { return inner_.empty(); }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const record_callback& f) override {
    return inner_.scan(from, budget, f);
  }
  std::int64_t now_ms() const override { return inner_.now_ms(); }
  void read_range(const key_range& range, const range_visitor& visit) override {
    inner_.read_range(range, visit);
  }
  void read_only() override { inner_.read_only(); }
  std::uint64_t revision(std::string_view key) override { return inner_.revision(key); }
  partition_id partition() const override { return inner_.partition(); }

 private:
  record_view& inner_;
  bool changed_ = false;
};

/// Sets the field `writeIds` of `to`.
template <class Builder>
void set_write_ids(Builder to, const write_id_set& ids) {
  auto list = to.initWriteIds(static_cast<unsigned>(ids.id_ranges.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setFirst(ids.id_ranges[i].first);
    list[i].setLast(ids.id_ranges[i].last);
  }
}

/// Executes the wrapped request and, if the request changed a record, stores the write ID. `Record`
/// is the Cap'n Proto struct that holds the write IDs.
template <class Record>
void execute_tracked(const understudy::service& inner, record_view& records,
                     capnp::AnyPointer::Reader envelope, capnp::MessageBuilder& reply_message) {
  const auto request = envelope.getAs<message::TrackedRequest>();
  auto reply = reply_message.initRoot<message::TrackedReply>();
  record<Record> stored{records, write_ids_key(request.getKey())};
  auto ids = read_write_ids(stored.read().getWriteIds());
  set_write_ids(reply, ids);

  // A request without a type only reads the write IDs.
  if (request.getType() == 0) {
    records.read_only();
    return;
  }

  // Run the service's own handler, and watch whether it changes a record.
  const auto* type = inner.find(request.getType());
  if (type == nullptr) throw rejected{"the service has no such request"};
  change_detecting_view view{records};
  capnp::MallocMessageBuilder inner_reply;
  capnp::FlatArrayMessageReader body{as_words(text_of(request.getBody())), record_reader_options()};
  type->run(view, body.getRoot<capnp::AnyPointer>(), inner_reply);
  const auto bytes = capnp::messageToFlatArray(inner_reply);
  reply.setBody(bytes.asBytes());
  reply.setChanged(view.changed());

  // Store the ID in the same atomic change as the effect of the write.
  if (!view.changed() || request.getWriteId() == 0) return;
  ids.add(request.getWriteId());
  set_write_ids(stored.edit(), ids);
  stored.flush();
}

/// Returns true if any record kind of the service merges concurrent writes, so that both of two
/// concurrent writes can take effect.
bool has_mergeable_records(const understudy::service& inner) {
  return std::ranges::any_of(inner.kinds().all(), [](const record_kinds::kind& each) {
    const auto plan = crdt::merge_plan::from_schema(each.type);
    return each.merge || (plan && !(*plan).merged_fields.empty());
  });
}

/// Returns a copy of `inner` with a further record kind and a handler for TrackedRequest.
template <class Record>
understudy::service wrap_service(const understudy::service& inner) {
  auto outer = inner;  // The copy keeps the service's record kinds and merge functions.
  outer.kind<Record>(kind_name);
  outer.last_write_wins<Record>();  // A lost write must lose its ID too.
  detail::service_access::requests(outer).push_back(
      {.id = capnp::typeId<message::TrackedRequest>(),
       .request = capnp::Schema::from<message::TrackedRequest>(),
       .reply = capnp::Schema::from<message::TrackedReply>(),
       .run = entities::forwarding_handler{std::make_shared<const understudy::service>(inner),
                                           execute_tracked<Record>},
       .label = "a request of the lab"});
  return outer;
}

}  // namespace

write_id_set read_write_ids(capnp::List<message::WriteIdRange>::Reader ranges) {
  write_id_set ids;
  for (const auto each : ranges) ids.id_ranges.push_back({each.getFirst(), each.getLast()});
  return ids;
}

void write(const tracked_request& from, message::TrackedRequest::Builder to) {
  to.setKey(data_of(from.key));
  to.setWriteId(from.write_id);
  to.setType(from.type);
  to.setBody(from.body.asBytes());
}

understudy::service with_write_tracking(const understudy::service& inner) {
  if (const auto valid = inner.validate(); !valid) throw std::invalid_argument{valid.error().text};

  // The IDs must share the fate of the effects: if concurrent writes merge, so do their IDs.
  return has_mergeable_records(inner) ? wrap_service<message::MergedWriteIds>(inner)
                                      : wrap_service<message::WriteIds>(inner);
}

}  // namespace understudy::compare
