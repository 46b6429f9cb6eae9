#include "runtime/service/execute.hpp"

#include "messages/text.hpp"
#include "runtime/storage/state/state.hpp"

#include <kj/exception.h>

#include <exception>
#include <utility>

#include "messages/snapshot.capnp.h"

namespace understudy {

namespace {

void import_records(record_view& records, capnp::AnyPointer::Reader body,
                    capnp::MessageBuilder& reply) {
  const auto request = body.getAs<message::ImportRecords>();
  if (request.getClear()) records.clear();
  for (const auto each : request.getRecords())
    if (each.getErased())
      records.erase(text_of(each.getKey()));
    else
      records.overwrite(text_of(each.getKey()), std::string{text_of(each.getValue())});
  reply.initRoot<message::ImportRecords::Reply>();
}

/// Returns the service's own request type `id`, a built-in request type, or null. Built-in requests
/// have no name, so clients outside the cluster cannot call them.
const service::request_type* find_request_type(const service& target, std::uint64_t id) {
  static const service::request_type import_type{.id = capnp::typeId<message::ImportRecords>(),
                                                 .request = {},
                                                 .reply = {},
                                                 .run = import_records,
                                                 .label = "the import of a snapshot"};
  return id == import_type.id ? &import_type : target.find(id);
}

}  // namespace

rejection rejection_from_exception() {
  try {
    throw;
  } catch (const state_failure&) {
    throw;
  } catch (const kj::Exception& e) {
    return {message::Reason::MALFORMED, e.getDescription().cStr()};
  } catch (const std::exception& e) {
    return {message::Reason::FAILED, e.what()};
  }
}

std::string too_large_message(std::size_t bytes, std::size_t bytes_max) {
  return "request too large: its changes and reply take " + std::to_string(bytes) +
         " bytes; at most " + std::to_string(bytes_max) + " fit into a message";
}

execution_result execute(const service& target, message::Request::Reader request,
                         record_view& records, busy_heartbeat& heartbeat, std::size_t reply_max) {
  const auto* type = find_request_type(target, request.getType());
  if (type == nullptr)
    return {{},
            rejection{message::Reason::UNKNOWN_TYPE,
                      "service " + target.name() + " has no such request"}};
  try {
    const handler_scope scope{heartbeat, type->label};
    small_message_builder reply;
    type->run(records, request.getBody(), reply);
    auto bytes = to_bytes(reply);
    if (bytes.size() <= reply_max) return {std::move(bytes)};
    return {{}, rejection{message::Reason::FAILED, too_large_message(bytes.size(), reply_max)}};
  } catch (...) {
    return {{}, rejection_from_exception()};
  }
}

periodic_task_result execute(const service::periodic_task& periodic, record_view& records,
                             busy_heartbeat& heartbeat) {
  try {
    const handler_scope scope{heartbeat, periodic.label};
    return {periodic.run(records)};
  } catch (...) {
    return {false, rejection_from_exception()};
  }
}

}  // namespace understudy
