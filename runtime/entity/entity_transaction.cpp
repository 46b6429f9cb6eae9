#include "runtime/entity/entity_transaction.hpp"

#include "runtime/entity/jobs.hpp"
#include "runtime/mutants.hpp"
#include "runtime/service/record_kinds.hpp"
#include "runtime/service/unknown_fields.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::entities {

namespace {

/// An upper bound for the bytes that the hidden records add to the body of one message.
constexpr std::size_t message_overhead_bytes = 768;
constexpr unsigned staged_segment_words = 32;

void check_limit(std::string_view subject, std::size_t bytes, std::size_t bytes_max) {
  if (bytes > bytes_max)
    throw rejected{fmt::format("{} {} bytes; the maximum is {}", subject, bytes, bytes_max)};
}

void check_send_name(std::string_view name) {
  if (name.size() > detail::entity_key_bytes_max || name.find('\0') != name.npos)
    throw rejected{
        fmt::format("the name of a timer or a send has more than {} bytes, or a zero byte",
                    detail::entity_key_bytes_max)};
}

void check_timer_type(const detail::receiver_info& entity, capnp::StructSchema type) {
  if (entity.find(type.getProto().getId()) == nullptr)
    throw std::logic_error{entity.name + " uses a timer for " + type.getShortDisplayName().cStr() +
                           ", but does not list that type in `messages`"};
}

void check_outgoing(const detail::receiver_info& entity, const detail::outgoing_message& message) {
  constexpr std::int64_t plausible_ms_min = 100'000'000'000;  // In the year 1973.
  check_send_name(message.name);
  if (message.receiver_class == nullptr) {
    check_timer_type(entity, message.type);
    if (message.due_ms < plausible_ms_min)
      throw std::logic_error{
          entity.name + " sets a timer for the time " + std::to_string(message.due_ms) +
          ", which lies decades in the past: pass a time of now_ms(), or a delay such as "
          "std::chrono::seconds{5}"};
  } else if (!message.is_for_effect) {
    if (message.receivers == nullptr) detail::check_entity_key(message.key);
    if (message.attempts_max != 0 || message.due_ms != 0)
      throw std::logic_error{
          entity.name + " limits the message " + message.type.getShortDisplayName().cStr() +
          " to an entity, but only an effect has `attempts` and `within`: set a timer"};
  }
}

void mark_cancelled(message::StoredMessage::Builder answer) {
  answer.getAnswer().setRejection("the effect was cancelled");
  answer.setIsAbandoned(true);
}

}  // namespace

std::string entity_transaction::staged_message::destination() const {
  return std::string{to.service} + '/' +
         (is_for_effect ? std::string{to.name} : std::to_string(partition));
}

entity_transaction::entity_transaction(dispatch_environment& environment, outbox& records,
                                       const detail::receiver_info& entity,
                                       const handler_input& input, detail::invocation& run)
    : environment_(environment),
      records_(records),
      entity_(entity),
      input_(input),
      run_(run),
      stored_key_(kind_prefix(entity.name).append(run.key)),
      stored_state_(records.records().get(stored_key_)) {
  if (stored_state_) run.state.load(*stored_state_);
  run.actions = this;
}

const std::string& entity_transaction::owner() {
  if (owner_.empty()) owner_ = owner_name(entity_.name, run_.key);
  return owner_;
}

message::EntitySummary::Reader entity_transaction::summary() {
  if (!summary_) summary_.emplace(records_.get(section::summary, owner()));
  return **summary_;
}

void entity_transaction::charge_change(std::size_t bytes) {
  bytes += message_overhead_bytes + 3 * run_.key.size();
  request_budget::current()->charge_change(bytes);
  other_bytes_ += bytes;
}

// -- Running the handler

void entity_transaction::run(const detail::handler_info* handler) {
  handler_ = handler;
  const bool may_write = handler == nullptr || !handler->is_read_only;
  if (!entity_.steps.empty()) {
    if (const auto reason = find_unknown_step(entity_, summary().getFlow());
        !reason.empty() && may_write)
      throw unknown_field_error{"this " + entity_.name + " " + reason};
    steps_.emplace(entity_, summary().getFlow(), records_, static_cast<step_work&>(*this));
    // The step of a message belongs to the sender, and matters only to its answer.
    const auto kind = kind_of(input_.pending);
    if (!input_.call && kind != work_kind::message)
      steps_->on_input(input_.pending.getStep(),
                       kind == work_kind::answer ? &run_.answer : nullptr);
    if (!input_.call && kind == work_kind::timer && input_.pending.hasFailure())
      steps_->on_dead_timer_resolved();
  }
  request_budget{environment_.limits().handler_bytes}.run([&] {
    if (handler != nullptr)
      handler->run(run_);
    else if (kind_of(input_.pending) == work_kind::timer)  // A lost timeout is no success.
      steps_->fail("an operator has discarded a timer of the step");
    if (steps_ && may_write) steps_->advance(run_);
  });
  new_state_ = run_.state.edited_bytes();
  check_result();
}

capnp::AnyPointer::Builder entity_transaction::add_outgoing(detail::outgoing_message message) {
  check_outgoing(entity_, message);
  request_budget::current()->charge_change(message.key.size() + message.name.size() +
                                           sizeof(counted_message_builder));
  staged_message staged{{std::move(message)},
                        std::make_unique<counted_message_builder>(staged_segment_words)};
  if (staged.receivers != nullptr)
    staged.table = staged.receivers->pin_for_fan_out();
  else if (steps_)
    staged.tag = steps_->on_outgoing(staged.is_timer());
  if (staged.is_timer()) {
    const auto name = timer_name(owner(), staged.type.getProto().getId(), staged.name);
    // A request that extends a step's timeout must not end the step's wait.
    if (steps_ && staged.tag.step == 0 && !timers_.contains(name))
      staged.tag.step = stored_message(records_.get(section::timer, name))->getStep();
    cancel_timer(name);
    timers_[name] = outgoing_.size();
  }
  return outgoing_.emplace_back(std::move(staged)).builder->getRoot<capnp::AnyPointer>();
}

principal entity_transaction::caller() const {
  if (!input_.call) return {};
  principal found{input_.call->getCaller().getName()};
  for (const auto group : input_.call->getCaller().getGroups()) found.groups.emplace_back(group);
  return found;
}

void entity_transaction::log(std::string_view text) {
  constexpr std::size_t lines_max = 100;
  if (log_lines_.size() < lines_max)
    log_lines_.push_back({entity_.name, std::string{run_.key}, shortened(text)});
}

// -- Cancellations

std::vector<std::string> entity_transaction::stored_names(section part, const std::string& prefix) {
  constexpr std::size_t chunk = 256;
  std::vector<std::string> all;
  for (std::size_t expected = 0; all.size() == expected; expected += chunk)
    for (auto& name : records_.names(part, prefix, all.empty() ? "" : all.back(), chunk)) {
      charge_.add(name.size() + message_overhead_bytes / 4);
      all.push_back(std::move(name));
    }
  return all;
}

void entity_transaction::cancel_timer(const std::string& record_name) {
  const auto [staged, is_new] = timers_.try_emplace(record_name);
  if (is_new) other_bytes_ += record_name.size() + 2 * request_budget::change_overhead_bytes;
  if (staged->second) outgoing_[*std::exchange(staged->second, std::nullopt)].is_cancelled = true;
}

void entity_transaction::cancel_effect(std::string_view sent, std::uint64_t step) {
  const std::string name{effect_of_sent(sent)};
  const stored_message pending{records_.get(section::effect, name)};
  if (!pending.exists()) return;
  if (step != 0 && pending->getStep() != step) return charge_.add(pending.bytes().size());
  if (cancelled_effects_.insert(name).second)
    charge_change(sent.size() + (pending->getWantsAnswer() ? pending.bytes().size() : 0));
}

void entity_transaction::cancel(capnp::StructSchema type, std::string_view name,
                                bool is_effect_type) {
  check_send_name(name);
  const auto record_name = timer_name(owner(), type.getProto().getId(), name);
  const auto effects = stored_names(section::sent, record_name + '\0');
  if (!is_effect_type && effects.empty() && entity_.find(type.getProto().getId()) == nullptr)
    throw std::logic_error{entity_.name + " cancels " + type.getShortDisplayName().cStr() +
                           ", but does not list that type in `messages` and sends it to no effect; "
                           "a message to an entity cannot be cancelled"};
  cancel_timer(record_name);
  for (const auto& each : effects) cancel_effect(each, 0);
  if (is_effect_type)
    for (auto& each : outgoing_)
      each.is_cancelled |= each.is_for_effect && each.type == type && each.name == name;
}

void entity_transaction::cancel_timers() {
  for (const auto& [name, position] : timers_) cancel_timer(name);
  for (const auto& name : stored_names(section::timer, owner())) cancel_timer(name);
}

bool entity_transaction::has_timer(std::uint64_t step) {
  for (const auto& each : outgoing_)
    if (each.is_timer() && !each.is_cancelled && each.tag.step == step) return true;
  return std::ranges::any_of(stored_names(section::timer, owner()), [&](const std::string& name) {
    return !timers_.contains(name) &&
           stored_message(records_.get(section::timer, name))->getStep() == step;
  });
}

void entity_transaction::cancel_step(std::uint64_t step) {
  for (const auto& [name, position] : timers_)
    if (position && outgoing_[*position].tag.step == step) cancel_timer(name);
  for (const auto& name : stored_names(section::timer, owner()))
    if (!timers_.contains(name) &&
        stored_message(records_.get(section::timer, name))->getStep() == step)
      cancel_timer(name);
  for (const auto& name : stored_names(section::sent, owner())) cancel_effect(name, step);
}

// -- Open requests

std::string entity_transaction::open_request() {
  if (summary().getOpenRequests() >= entity_.open_requests_max)
    throw rejected{fmt::format("this {} has {} open requests, which is its open_requests_max",
                               entity_.name, entity_.open_requests_max)};
  request_id_ =
      input_.request_id.empty() ? sortable_hex(records_.next_serial()) : input_.request_id;
  charge_change(input_.pending.getBody().size() + 8192);  // The caller's groups take up to 5 KiB.
  return request_id_;
}

bool entity_transaction::is_open(std::string_view id) {
  return !id.empty() && !replies_.contains(id) &&
         (id == request_id_ || records_.get(section::request, owner() + std::string{id}));
}

capnp::AnyPointer::Builder entity_transaction::add_reply(std::string_view id,
                                                         capnp::StructSchema type) {
  if (!is_open(id))
    throw std::logic_error{entity_.name + " replies to the request " + quote_key(id) +
                           ", which is not open; a request has one reply, so check is_open()"};
  const stored_message open{records_.get(section::request, owner() + std::string{id})};
  if (type.getProto().getId() !=
      (open.exists() ? open->getReplyType() : handler_->reply.getProto().getId()))
    throw std::logic_error{entity_.name + " replies with " + type.getShortDisplayName().cStr() +
                           ", but the responder of the request has another type"};
  if (const auto sender = open->getSender();
      open->getWantsAnswer() && !environment_.partition_of({sender.getService().cStr(), ""}, ""))
    throw unknown_field_error{describe(sender) +
                              " awaits the reply, but this node lacks its service"};
  charge_change(open.exists() ? open.bytes().size() : 0);
  return replies_.try_emplace(std::string{id}, staged_segment_words)
      .first->second.getRoot<capnp::AnyPointer>();
}

// -- Tables

staged_table& entity_transaction::open_table(const std::string& name) {
  if (const auto open = std::ranges::find(tables_, name, &staged_table::name);
      open != tables_.end())
    return *open;
  message::EntitySummary::Table::Reader stored;
  for (const auto each : summary().getTables())
    if (each.getName().cStr() == name) stored = each;
  return tables_.emplace_back(records_, owner(), run_.state, name, stored.getId(),
                              stored.getSize());
}

detail::table_access& entity_transaction::table(capnp::StructSchema row, std::string_view name) {
  const auto is_meant = [&](const detail::table_info& each) {
    return each.row == row && (name.empty() || each.name == name);
  };
  const auto count = std::ranges::count_if(entity_.tables, is_meant);
  if (count != 1)
    throw std::logic_error{fmt::format(
        count == 0
            ? fmt::runtime("{0} uses rows<{1}>(\"{2}\"), but lists no such table in `tables`")
            : fmt::runtime("{0} has several tables of {1}: pass the table's name to rows()"),
        entity_.name, row.getShortDisplayName().cStr(), name)};
  return open_table(std::ranges::find_if(entity_.tables, is_meant)->name);
}

/// Also clears the stored tables that this version of the program does not list.
void entity_transaction::erase() {
  run_.state.erase();
  for (const auto each : summary().getTables()) open_table(each.getName());
  for (auto& each : tables_) each.clear();
}

// -- Checking the result

void entity_transaction::check_result() {
  const auto limits = environment_.limits();
  auto total = other_bytes_ + (new_state_ ? new_state_->size() : 0);
  for (auto& each : outgoing_) total += prepare(each);
  for (const auto& each : tables_) total += each.check_changes();
  for (auto& [id, reply] : replies_) {
    check_limit("a late reply has", size_in_bytes(reply), limits.message_bytes);
    total += size_in_bytes(reply);
  }
  if (total > limits.handler_bytes)
    check_limit("after " + (handler_ ? handler_->name() : "an answer") +
                    ", the entity's state and its new messages have",
                total, limits.handler_bytes);
  if (!input_.call && handler_ != nullptr && size_in_bytes(run_.reply) > limits.message_bytes)
    throw rejected{
        fmt::format("the reply to {} exceeds {} bytes", handler_->label, limits.message_bytes)};
  if (!run_.state.was_erased() || run_.state.exists()) return;
  if (summary().getOpenRequests() + (request_id_.empty() ? 0 : 1) > replies_.size())
    throw std::logic_error{entity_.name + " calls erase() while requests are open: reply to them"};
  if (steps_ && steps_->is_unfinished())
    throw std::logic_error{entity_.name + " calls erase() before its steps have finished"};
}

/// Locates the receiver, and serializes the message. Returns the size of the resulting changes.
std::size_t entity_transaction::prepare(staged_message& staged) {
  if (staged.is_timer() && staged.is_cancelled) return 0;
  const auto limits = environment_.limits();
  staged.to = staged.is_timer() ? receiver_name{environment_.service_name(), entity_.name}
                                : environment_.locate(staged);
  const bool has_channel = !staged.is_timer() && !staged.is_for_effect && staged.table == 0;
  if (has_channel) staged.partition = environment_.partition_of(staged.to, staged.key).value();
  if (const auto bytes = size_in_bytes(*staged.builder); bytes > limits.message_bytes)
    check_limit(fmt::format("the message {} has", staged.type.getShortDisplayName().cStr()), bytes,
                limits.message_bytes);
  staged.body = to_bytes(*staged.builder);
  // A struct that was copied from a newer state could otherwise block the channel forever.
  const stored_record<capnp::AnyPointer> body{staged.body};
  if (const auto unknown = find_unknown_field(staged.type, *body); !unknown.empty())
    throw unknown_field_error{entity_.name + " sends a message with " + unknown +
                              "; upgrade all nodes, or copy only the known fields"};
  // Messages and answers are never rejected for a backlog. Otherwise two full partitions that send
  // to each other would deadlock.
  if (input_.call && (has_channel || staged.is_for_effect) && !mutant(bug::outbox_unbounded))
    if (const auto backlog = environment_.backlog_bytes(staged.destination(), staged.is_for_effect);
        backlog >= limits.outbox_bytes)
      throw overload_error{fmt::format(
          "the outbox of {} is full: {} bytes of messages are waiting for {}; try again later",
          group_name(environment_.service_name(), records_.records().partition()), backlog,
          staged.destination())};
  if (input_.call && staged.table != 0)
    check_room_for_fan_out(records_, staged.table, staged.body.size());
  return staged.body.size() + 3 * (staged.key.size() + staged.name.size() + run_.key.size()) +
         message_overhead_bytes;
}

// -- Committing

transaction_result entity_transaction::commit() {
  transaction_result result{.log_lines = std::move(log_lines_), .request_id = request_id_};
  const bool is_erased = !new_state_ && stored_state_ && run_.state.was_erased();
  result.state_bytes = stored_key_.size() + (new_state_ ? new_state_->size() : 0);
  result.only_deletes =
      (is_erased || std::ranges::any_of(tables_, &staged_table::has_changes)) &&
      std::ranges::none_of(tables_, &staged_table::has_edits) && outgoing_.empty() &&
      replies_.empty() && request_id_.empty() && cancelled_effects_.empty() &&
      (!new_state_ || (stored_state_ && new_state_->size() <= stored_state_->size()));
  auto& view = records_.records();
  if (new_state_ && run_.state.was_erased())
    view.overwrite(stored_key_, std::move(*new_state_));
  else if (new_state_)
    view.put(stored_key_, std::move(*new_state_));
  else if (is_erased)
    view.erase(stored_key_);

  for (const auto& [name, position] : timers_)
    if (!position && records_.get(section::timer, name)) records_.erase(section::timer, name);
  for (const auto& name : cancelled_effects_) {
    const std::string bytes{*records_.get(section::effect, name)};
    const stored_message pending{bytes};
    if (pending->getWantsAnswer()) records_.answer(*pending, mark_cancelled);
    if (!mutant(bug::cancelled_effect_kept)) records_.erase_effect(name, *pending);
  }
  for (const auto& each : outgoing_) commit_message(each, result);
  for (auto& each : tables_) each.commit();
  for (auto& [id, reply] : replies_)
    if (id == request_id_)
      result.reply = to_bytes(reply);
    else
      commit_reply(id, to_bytes(reply));
  if (!request_id_.empty() && !result.reply) commit_open_request();
  commit_summary();
  records_.save_serial();
  return result;
}

void entity_transaction::fill(const staged_message& staged,
                              message::StoredMessage::Builder sent) const {
  const auto type = staged.type.getProto().getId();
  set_address(sent.initSender(), {environment_.service_name(), entity_.name}, run_.key);
  set_address(sent.initReceiver(), staged.to,
              staged.is_timer()      ? run_.key
              : staged.is_for_effect ? std::string_view{}
                                     : staged.key);
  sent.setType(type);
  sent.setBody(data_of(staged.body));
  sent.setWantsAnswer(!staged.is_timer() &&
                      (staged.tag.step != 0 || entity_.find(type, /*is_answer=*/true) != nullptr));
  if (!staged.name.empty()) sent.setName(staged.name);
  sent.setStep(staged.tag.step);
  sent.setIsUndo(staged.tag.is_undo);
  sent.setAttemptsMax(staged.attempts_max);
  if (staged.due_ms != 0) sent.setDueMillis(staged.due_ms);
}

void entity_transaction::commit_message(const staged_message& staged, transaction_result& result) {
  const auto write = [&](message::StoredMessage::Builder sent) { fill(staged, sent); };
  if (staged.is_timer()) {
    if (staged.is_cancelled) return;
    records_.put(section::timer, timer_name(owner(), staged.type.getProto().getId(), staged.name),
                 serialize<message::StoredMessage>([&](auto timer) {
                   timer.setCreatedMillis(run_.now_ms);
                   write(timer);
                 }));
  } else if (staged.is_cancelled) {
    const auto bytes = serialize<message::StoredMessage>(write);
    if (const stored_message unsent{bytes}; unsent->getWantsAnswer())
      records_.answer(*unsent, mark_cancelled);
  } else if (staged.is_for_effect) {
    result.started_effects.push_back(records_.start_effect(staged.destination(), write));
  } else if (staged.table != 0) {
    start_fan_out(records_, staged.table, write);
  } else {
    records_.send(staged.to.service, staged.partition, write);
  }
}

/// The record of a message keeps everything that its answer needs. A client's request is kept only
/// for an operator to see, and only if it is small.
void entity_transaction::commit_open_request() {
  constexpr std::size_t shown_words_max = 128;
  records_.put(
      section::request, owner() + request_id_, edited_copy(input_.pending, [&](auto open) {
        open.setCreatedMillis(run_.now_ms);
        open.setType(handler_->type());
        open.setReplyType(handler_->reply.getProto().getId());
        open.initRequest().setId(request_id_);
        if (!input_.call) return;
        set_address(open.initReceiver(), {environment_.service_name(), entity_.name}, run_.key);
        open.getRequest().setCaller(input_.call->getCaller());
        open.getRequest().getCaller();  // Also for an anonymous client.
        open.getRequest().setFingerprint(input_.fingerprint);
        if (run_.body.targetSize().wordCount > shown_words_max) return;
        small_message_builder body;
        body.getRoot<capnp::AnyPointer>().set(run_.body);
        open.setBody(data_of(to_bytes(body)));
      }));
}

/// Replaces an open request by its answer, or by a reply that the client can fetch.
void entity_transaction::commit_reply(const std::string& id, std::string reply) {
  const auto name = owner() + id;
  const std::string bytes{*records_.get(section::request, name)};
  const stored_message open{bytes};
  const auto set_reply = [&](message::StoredMessage::Builder out) {
    out.getAnswer().setReply(data_of(reply));
    out.setReplyType(open->getReplyType());
  };
  if (!mutant(bug::reply_keeps_request_open)) records_.erase(section::request, name);
  if (open->getWantsAnswer()) records_.answer(*open, set_reply);
  if (!open->getRequest().hasCaller()) return;
  records_.put(section::reply, name, serialize<message::StoredMessage>([&](auto kept) {
                 kept.setCreatedMillis(run_.now_ms);
                 kept.setDueMillis(run_.now_ms + environment_.limits().reply_retention_ms);
                 kept.setType(open->getType());
                 kept.setRequest(open->getRequest());
                 set_reply(kept);
               }));
}

/// Also writes an unchanged summary after a change of a row, because the commit hook learns from
/// the summary's key which entity's watchers to notify.
void entity_transaction::commit_summary() {
  if (request_id_.empty() && replies_.empty() && !run_.state.was_erased() &&
      !(steps_ && steps_->has_changes()) &&
      std::ranges::none_of(tables_, &staged_table::has_changes))
    return;
  for (const auto each : summary().getTables()) open_table(each.getName());
  tables_.remove_if([](const staged_table& each) { return each.size() == 0; });
  const auto open_count =
      summary().getOpenRequests() + (request_id_.empty() ? 0 : 1) - replies_.size();
  const bool is_erased = run_.state.was_erased() && !run_.state.exists();
  const bool has_flow = !is_erased && (steps_ ? !steps_->is_empty() : summary().hasFlow());
  if (open_count == 0 && tables_.empty() && !has_flow) {
    if (summary_->exists()) records_.erase(section::summary, owner());
    return;
  }
  records_.put(section::summary, owner(), serialize<message::EntitySummary>([&](auto out) {
                 out.setOpenRequests(static_cast<std::uint32_t>(open_count));
                 auto each = tables_.begin();
                 for (auto listed : out.initTables(static_cast<unsigned>(tables_.size()))) {
                   listed.setName(each->name());
                   listed.setId(each->id());
                   listed.setSize(each++->size());
                 }
                 if (has_flow)
                   steps_ ? steps_->write(out.initFlow()) : out.setFlow(summary().getFlow());
               }));
}

}  // namespace understudy::entities
