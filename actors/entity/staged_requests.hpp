#pragma once
/// The open requests of one entity during one transaction. A request ends once, by a reply or by a
/// cancellation. Its record is then replaced by an answer to the entity that has sent it, or by a
/// kept reply that the client can fetch.

#include "actors/entity/flows/step_runner.hpp"
#include "runtime/core/records/erased_text_check.hpp"

#include <map>

namespace understudy::entities {

class staged_requests {
 public:
  /// `owner` is the entity's owner_name().
  staged_requests(outbox& records, const detail::receiver_info& entity, std::string owner,
                  message::EntitySummary::Reader stored)
      : records_(records),
        entity_(entity),
        owner_(std::move(owner)),
        stored_count_(stored.getOpenRequests()),
        has_cancelled_(stored.getHasCancelledRequests()) {}

  /// Opens the request whose record is the StoredMessage `record`. Throws `rejected` at the
  /// entity's limit.
  void open(std::string record);
  bool is_open(std::string_view id) const;
  /// Returns the root of an empty reply to `id`. Throws if the request is not open, unless it may
  /// have been cancelled.
  capnp::AnyPointer::Builder add_reply(std::string_view id, capnp::StructSchema type);
  /// Ends the request `id` without a reply, if it is open.
  void close(const std::string& id, std::string reason);
  /// Records that the request `id` was cancelled, but stays open until its flow has undone itself.
  void mark_cancelled(const std::string& id) { marked_ = id; }
  /// Returns true if an earlier transaction has called mark_cancelled() for the open request `id`.
  bool is_marked(std::string_view id) const {
    return stored_message(record_of(id))->getIsCancelled();
  }
  /// Ends the flow's request if it has only waited for the undos.
  void on_end_of_flow(const flow_outcome& flow);

  /// Returns the id of the request that this transaction has opened, or an empty string.
  const std::string& opened_id() const { return opened_id_; }
  /// Returns the id of the only stored request that stays open, or an empty string.
  std::string only_open_id() const;
  /// Returns the number of requests that are open after this transaction.
  std::size_t open_count() const {
    return stored_count_ + (opened_id_.empty() ? 0 : 1) - endings_.size();
  }
  /// See message::EntitySummary.hasCancelledRequests.
  bool has_cancelled() const { return has_cancelled_; }
  bool has_changes() const { return !opened_id_.empty() || !endings_.empty(); }

  /// Returns the size of the changes. Throws `rejected` if a reply is too large.
  std::size_t check_changes();
  void add_replies_to(erased_text_check& texts) const;
  /// Writes the changes. Returns the reply to the request that this transaction has opened, if
  /// there is one already. `trace` is the span of the handler.
  std::optional<std::string> commit(const flow_outcome& flow, const trace_context& trace);

 private:
  struct request_end {
    std::unique_ptr<counted_message_builder> reply;  ///< Null after a cancellation.
    std::string reason = {};
    capnp::StructSchema type = {};  ///< The schema of `reply`.
  };

  record_bytes record_of(std::string_view id) const;
  void charge(std::size_t bytes);
  void end(std::string_view id, request_end how);
  void hold_early_reply(const std::string& id);
  void commit_end(const std::string& id, const request_end& how, const flow_outcome& flow);
  void report_end(message::StoredMessage::Reader request, std::string_view outcome);

  outbox& records_;
  const detail::receiver_info& entity_;
  const std::string owner_;
  const std::size_t stored_count_;
  bool has_cancelled_;
  std::string opened_id_;
  std::string opened_record_;
  std::string marked_;
  std::map<std::string, request_end, std::less<>> endings_;
  std::vector<std::unique_ptr<counted_message_builder>> dropped_replies_;
  std::size_t record_bytes_ = 0;
};

}  // namespace understudy::entities
