// During the handler, open(), add_reply() and close() only record what happens, in `opened_id_` and
// `endings_`. commit() then writes the records.
//
// A request comes either from a client, and then names a *caller*, or from another entity, which
// identifies it by a *ticket*, and gets the result as an *answer*. If the request has started a
// *flow* (a saga), it stays open until that flow has finished or undone itself. The sender is then
// the flow's *parent*.
#include "actors/entity/staged_requests.hpp"

#include "actors/entity/work/work_spans.hpp"

#include <fmt/format.h>

namespace understudy::entities {

record_bytes staged_requests::record_of(std::string_view id) const {
  if (id.empty()) return std::nullopt;
  if (id == opened_id_) return std::string_view{opened_record_};
  return records_.get(section::request, owner_ + std::string{id});
}

/// Counts a record of `bytes` against the handler's budget, with an estimate for its names.
void staged_requests::charge(std::size_t bytes) {
  bytes += message_overhead_bytes + 3 * owner_.size();
  request_budget::current()->charge_change(bytes);
  record_bytes_ += bytes;
}

void staged_requests::open(std::string record) {
  if (stored_count_ >= entity_.open_requests_max)
    throw limit_error{fmt::format("this {} has {} open requests, which is its open_requests_max",
                                  entity_.name, entity_.open_requests_max)};
  charge(record.size());
  opened_id_ = stored_message(record)->getRequest().getId();
  opened_record_ = std::move(record);
}

bool staged_requests::is_open(std::string_view id) const {
  return !endings_.contains(id) && record_of(id);
}

std::string staged_requests::only_open_id() const {
  if (open_count() != 1) return {};

  // The other stored requests end in this transaction.
  for (const auto& name : records_.names(section::request, owner_, "", stored_count_)) {
    auto id = name.substr(owner_.size());
    if (!endings_.contains(id)) return id;
  }
  return {};
}

capnp::AnyPointer::Builder staged_requests::add_reply(std::string_view id,
                                                      capnp::StructSchema type) {
  auto reply = std::make_unique<counted_message_builder>(32);
  const auto root = reply->getRoot<capnp::AnyPointer>();

  // A reply to a request that is not open is a bug, unless the request was cancelled. The entity
  // may learn of that late, so such a reply is silently dropped. Remembering the cancelled ids
  // would take unbounded space. Once any request was cancelled, every unknown id therefore counts
  // as one.
  if (!is_open(id)) {
    const bool may_be_cancelled = has_cancelled_ && !id.empty() && !endings_.contains(id);
    if (!may_be_cancelled)
      throw std::logic_error{entity_.name + " replies to the request " + quote_key(id) +
                             ", which is not open; a request has one reply, so check is_open()"};
    dropped_replies_.push_back(std::move(reply));
    return root;
  }

  // Check now what commit() could no longer refuse.
  if (type.getProto().getId() != stored_message(record_of(id))->getReplyType())
    throw std::logic_error{entity_.name + " replies with " + type.getShortDisplayName().cStr() +
                           ", but the responder of the request has another type"};
  if (const stored_message request{record_of(id)};
      request->getWantsAnswer() && !records_.can_answer(*request))
    throw unknown_field_error{describe(request->getSender()) +
                              " awaits the reply, but this node lacks its service"};
  end(id, {.reply = std::move(reply), .type = type});
  return root;
}

void staged_requests::add_replies_to(erased_text_check& texts) const {
  for (const auto& [id, how] : endings_)
    if (how.reply) texts.add_output(how.type, how.reply->getRoot<capnp::AnyPointer>());
}

void staged_requests::close(const std::string& id, std::string reason) {
  if (!is_open(id)) return;
  end(id, {nullptr, std::move(reason)});
  has_cancelled_ = true;
}

void staged_requests::on_end_of_flow(const flow_outcome& flow) {
  // The request has stayed open because of a cancellation, or because of hold_early_reply().
  const bool was_cancelled = flow.failure && is_marked(flow.request);
  if (was_cancelled || stored_message(record_of(flow.request))->hasChildFlow())
    close(flow.request, flow.failure.value_or(""));
}

/// Delays the reply to the request `id`, whose flow is still undoing. The reply would let the
/// parent flow start its own undos, which must come after those of its child.
void staged_requests::hold_early_reply(const std::string& id) {
  const auto early = endings_.find(id);
  const bool has_replied = early != endings_.end() && early->second.reply;
  if (!has_replied || !stored_message(record_of(id))->getWantsAnswer()) return;

  // Keep the request open, with the reply in its record, until the flow has ended.
  records_.put(section::request, owner_ + id,
               edited_copy(*stored_message{record_of(id)}, [&](auto request) {
                 request.initChildFlow().setReply(data_of(to_bytes(*early->second.reply)));
               }));
  endings_.erase(early);
}

void staged_requests::end(std::string_view id, request_end how) {
  charge(record_of(id)->size());
  endings_.emplace(id, std::move(how));
}

std::size_t staged_requests::check_changes() {
  auto total = record_bytes_;
  for (const auto& [id, how] : endings_) {
    const auto bytes = how.reply ? size_in_bytes(*how.reply) : how.reason.size();
    if (how.reply)
      check_size("a late reply has", bytes, records_.environment().limits().message_bytes);
    total += bytes;
  }
  return total;
}

std::optional<std::string> staged_requests::commit(const flow_outcome& flow,
                                                   const trace_context& trace) {
  if (trace && !opened_id_.empty())
    opened_record_ = edited_copy(*stored_message{opened_record_}, [&](auto open) {
      open.getRequest().setTrace(data_of(trace.encode()));
    });

  // Update the requests that stay open while their flow undoes itself.
  if (flow.is_undoing) hold_early_reply(flow.request);
  if (is_open(marked_))
    records_.put(section::request, owner_ + marked_,
                 edited_copy(*stored_message{record_of(marked_)},
                             [](auto request) { request.setIsCancelled(true); }));

  // End the requests of earlier transactions. The flow's outcome applies to its own request, and to
  // any that finished() ends.
  for (const auto& [id, how] : endings_) {
    if (id == opened_id_) continue;
    const bool is_of_flow = id == flow.request || flow.has_just_ended;
    commit_end(id, how, is_of_flow ? flow : flow_outcome{});
  }

  // A request that has its reply already needs no record.
  if (opened_id_.empty()) return std::nullopt;
  if (const auto replied = endings_.find(opened_id_); replied != endings_.end())
    return to_bytes(*replied->second.reply);

  // Store the new request. Its sender knows only the ticket, by which it may cancel the request.
  const stored_message opened{opened_record_};
  if (opened->getRequest().hasCaller())
    records_.report(opened_request{entity_.name, entity_.find(opened->getType())->name()});
  if (const auto ticket = opened->getTicket(); ticket != 0)
    records_.put(section::ticket, owner_ + sortable_hex(ticket),
                 serialize<message::OpenRequest>([this](auto out) { out.setId(opened_id_); }));
  records_.put(section::request, owner_ + opened_id_, opened_record_);
  return std::nullopt;
}

/// Reports the duration and the span of a request that ends with `outcome`.
void staged_requests::report_end(message::StoredMessage::Reader request, std::string_view outcome) {
  const auto* handler = entity_.find(request.getType());
  const auto opener = trace_context::decode(text_of(request.getRequest().getTrace()));
  report_ended_work(records_,
                    {request.getRequest().hasCaller() ? ended_work::kind::request_of_client
                                                      : ended_work::kind::request,
                     entity_.name, handler != nullptr ? handler->name() : "other", outcome,
                     request.getCreatedMillis(), records_.records().now_ms()},
                    text_of(request.getReceiver().getKey()), trace_of_request(opener), opener);
}

/// Erases the open request `id`, and passes its result to the entity or the client that waits.
void staged_requests::commit_end(const std::string& id, const request_end& how,
                                 const flow_outcome& flow) {
  const std::string bytes{*record_of(id)};
  const stored_message request{bytes};

  // Without a reply of this transaction, hold_early_reply() may have kept one.
  const auto reply =
      how.reply ? to_bytes(*how.reply) : std::string{text_of(request->getChildFlow().getReply())};
  const auto set_result = [&](message::StoredMessage::Builder out, bool is_done) {
    out.setReplyType(request->getReplyType());
    if (is_done) {
      out.getAnswer().setReply(data_of(reply));
    } else {
      out.getAnswer().setRejection(flow.failure.value_or(how.reason));
      if (!flow.error_code.empty()) out.setErrorCode(flow.error_code);
    }
  };

  if (reply.empty())
    report_end(*request, "cancelled");
  else
    report_end(*request, flow.failure ? "failed" : "done");
  records_.erase(section::request, owner_ + id);
  if (request->getTicket() != 0)
    records_.erase(section::ticket, owner_ + sortable_hex(request->getTicket()));

  // An entity that has sent the request gets an answer.
  if (request->getWantsAnswer() && records_.can_answer(*request))
    records_.answer(*request, [&](message::StoredMessage::Builder out) {
      // The answer of a flow that has failed is not done, although the flow has replied. Otherwise
      // a parent flow would ship an order whose payment flow has replied "declined".
      const bool is_done = !reply.empty() && !flow.failure;
      set_result(out, is_done);
      out.setIsAbandoned(!is_done && (!flow.is_undone || request->getIsCancelled()));

      // A parent learns from this whether its step still has something to undo.
      if (flow.request.empty() && !flow.has_just_ended) return;
      auto child = out.initChildFlow();
      child.setIsUndone(flow.is_undone);
      child.setIsFinal(flow.is_final);
      if (!is_done) child.setReply(data_of(reply));
    });

  // For a client, the result is kept until it expires.
  if (!request->getRequest().hasCaller()) return;
  const auto now_ms = records_.records().now_ms();
  records_.put(section::reply, owner_ + id, serialize<message::StoredMessage>([&](auto kept) {
                 kept.setCreatedMillis(now_ms);
                 kept.setType(request->getType());
                 kept.setRequest(request->getRequest());
                 set_result(kept, how.reply != nullptr);
               }));
}

}  // namespace understudy::entities
