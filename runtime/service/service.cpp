#include <understudy/service.hpp>

#include "runtime/core/calls/running_work.hpp"
#include "runtime/service/hidden_keys.hpp"
#include "runtime/service/import_records.hpp"

#include "messages/entity.capnp.h"

namespace understudy {

const char* service::intern_label(const std::string& subject) const {
  return intern_handler_label(subject + " of " + name_);
}

/// Each task needs a label of its own, because a crash parks all code with that label.
const char* service::next_task_label() const {
  if (periodic_tasks_.empty()) return intern_label("periodic task");
  return intern_label("periodic task " + std::to_string(periodic_tasks_.size() + 1));
}

service& service::add_receiver(detail::receiver_info receiver) {
  for (auto& handler : receiver.handlers)
    handler.label = intern_label(handler.name() + " to " + receiver.name);
  if (receiver.read_check) receiver.read_check->label = intern_label("read of " + receiver.name);
  if (receiver.kind == detail::receiver_kind::entity) {
    // A named kind for the hidden records also hides these records from record-level handlers.
    kinds_->set_name(capnp::Schema::from<message::StoredMessage>(), entities::hidden_kind);
    kinds_->add_name(receiver.state, receiver.name);
  }
  receivers_.push_back(std::move(receiver));
  return *this;
}

const service::request_type* service::find(std::uint64_t type) const {
  for (const auto& request : requests_)
    if (request.id == type) return &request;
  return nullptr;
}

const service::request_type* service::find(std::string_view name) const {
  for (const auto& request : requests_) {
    std::string_view display_name = request.request.getShortDisplayName().cStr();
    if (display_name == name) return &request;
  }
  return nullptr;
}

const service::request_type* service::first_unroutable() const {
  for (const auto& request : requests_)
    if (!request.keys_of) return &request;
  return nullptr;
}

status service::validate() const {
  // find() returns the first match, so any later one is a duplicate.
  for (const auto& each : requests_) {
    const std::string_view name = each.request.getShortDisplayName().cStr();
    if (find(each.id) != &each)
      return failure{errc::invalid_config, "service " + name_ + " has two handlers for " +
                                               std::string{name} + ": remove one"};
    if (find(name) != &each)
      return failure{errc::invalid_config,
                     "service " + name_ + " has two requests named " + std::string{name} +
                         ", but JSON calls identify a request by name: rename one"};
  }
  auto valid = detail::validate_receivers(receivers_);
  if (valid) valid = kinds_->validate();
  if (!valid) return failure{errc::invalid_config, "service " + name_ + ": " + valid.error().text};
  return done{};
}

request_route service::route(std::uint64_t type, capnp::AnyPointer::Reader request,
                             std::uint32_t partitions) const {
  if (partitions <= 1) return {};
  // The restore's request belongs to every service, without being registered.
  const auto* handler = type == import_request_type().id ? &import_request_type() : find(type);
  if (handler == nullptr) return {.error = "service " + name_ + " has no such request"};
  if (!handler->keys_of) return {.error = "the request type does not declare its keys"};
  return route_of(handler->keys_of(request), partitions, partition_key_);
}

std::uint32_t service::owning_partition(std::string_view stored_key,
                                        std::uint32_t partitions) const {
  const auto [kind_name, key] = kinds_->parse_key(stored_key);

  // A hidden record names its partition. Any other record is placed by the hash of its key.
  if (kind_name == entities::hidden_kind || kind_name == entities::ordered_kind)
    return entities::partition_of_hidden_key(key);
  return partition_of(partition_key_ != nullptr ? partition_key_(key) : key, partitions);
}

partitioning make_partitioning(const service& target, std::uint32_t partitions) {
  partitioning result;
  result.count = std::max(partitions, 1u);
  if (partitions > 1)
    result.route = [target, partitions](std::uint64_t type, capnp::AnyPointer::Reader request) {
      return target.route(type, request, partitions);
    };
  return result;
}

}  // namespace understudy
