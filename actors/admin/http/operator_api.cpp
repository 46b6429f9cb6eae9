// Each handler at the end of the file runs one method of operator_call. That method validates the
// parameters, and starts a *round* with two functions: `fill` writes the OperatorRequest, and
// `write` renders the partitions' replies as the response.
//
// A partition_round asks the partitions in one of these ways:
// - All at once, in a *burst*. The overloaded ones are asked again in a further burst.
// - Only the partition that stores one entity.
// - One after another from a cursor on, until a page is full.
//
// A *receiver* is an entity type or an effect. *Pending work* is a stored message, timer or effect
// that has yet to run. A *rule* parks the pending work of a receiver, so that it does not run.

#include "actors/admin/http/operator_api.hpp"

#include "actors/client/gateway.hpp"
#include "actors/entity/partition_by_scope.hpp"
#include "actors/entity/status/entity_reports.hpp"
#include "actors/entity/work/outbox.hpp"
#include "actors/service_api/responses.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/core/backoff.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <capnp/dynamic.h>
#include <fmt/format.h>
#include <kj/encoding.h>

#include <numeric>
#include <utility>

namespace understudy {

namespace {

using namespace std::chrono_literals;
using entities::hosted_service;
using message::OperatorRequest;
using operator_filler = std::function<void(OperatorRequest::Builder)>;

/// The first and the longest pause before overloaded partitions are asked again.
constexpr auto overload_backoff_min = 25ms;
constexpr auto overload_backoff_max = 1s;

/// The time after which a page is returned even if it is not full.
constexpr auto page_time_max = 60ms;
constexpr std::uint64_t page_size_default = 100;

constexpr std::size_t broadcast_id_bytes_max = 64;
/// The messages per second that a broadcast delivers in the whole service.
constexpr std::uint64_t broadcast_rate_default = 1000;

/// Makes the response 404. Any other `rejected` makes it 400.
struct unknown_name : rejected {
  using rejected::rejected;
};

/// The requests to the partitions that answer one HTTP request. Only the event loop accesses the
/// object once it has started.
class partition_round : public std::enable_shared_from_this<partition_round> {
 public:
  /// Builds the body of the response from the replies. The second argument is the cursor of the
  /// next page, or after ask_all(), the description of a tolerated failure. It is empty if there is
  /// none. Returns an empty string if the function has responded by itself.
  using writer =
      std::function<std::string(const std::vector<partition_reply>&, const std::string&)>;

  /// A null `only` selects the partitions of all services with entities.
  partition_round(node_ptr node, const hosted_service* only, http_reply reply, operator_filler fill,
                  writer write)
      : node_(std::move(node)),
        reply_(std::move(reply)),
        fill_(std::move(fill)),
        write_(std::move(write)) {
    for (const auto& service : node_->entity_host->services()) {
      const bool is_selected = only != nullptr ? &service == only : service.has_entities();
      if (!is_selected) continue;
      for (std::uint32_t i = 0; i < service.partitions; ++i) places_.emplace_back(&service, i);
    }
    reply_.set_fallback(2 * node_->timing.request_timeout,
                        unknown_response("the node stopped or did not respond in time"));
  }

  /// Asks all partitions at once. With `tolerates_failures`, which suits a read, the response is
  /// built from the partitions that have replied, even if others have failed.
  void ask_all(bool tolerates_failures) {
    tolerates_failures_ = tolerates_failures;
    deadline_ = node_->ports.clock->now() + node_->timing.request_timeout;
    std::vector<std::size_t> all(places_.size());
    std::iota(all.begin(), all.end(), 0);
    ask_each(all);
  }

  /// Asks only one partition of the selected service.
  void ask_one(std::uint32_t partition) {
    places_ = {places_.at(partition)};
    ask_all(/*tolerates_failures=*/false);
  }

  /// Like ask_one(), but for a request that is not safe to repeat, so the response tells a
  /// rejection from an unknown outcome.
  void ask_once(std::uint32_t partition) {
    submit(partition, {}, 0, [this](const call_outcome& result) {
      if (result.kind == outcome_kind::done) return respond("");
      if (result.kind != outcome_kind::rejected)
        return reply_.send(unknown_response(result.text, result.reason));
      reply_.send(is_handler_rejection(result.reason)
                      ? conflict_response(result.text)
                      : rejected_response(result.reason, result.text));
    });
  }

  /// Asks one partition after another from `cursor` on, until the page has `limit` results or has
  /// taken its time. Throws `rejected` for an invalid cursor.
  void ask_for_page(std::string_view cursor, std::uint32_t limit) {
    // A cursor is PLACE-HEX: the partition at which to continue, and that partition's own cursor.
    auto rest = cursor;
    const auto place = take_number<std::size_t>(rest).value_or(0);
    const bool has_place = rest != cursor && rest.starts_with('-');
    if (has_place) rest.remove_prefix(1);
    const auto inner = kj::decodeHex({rest.data(), rest.size()});
    const bool is_valid = has_place && place < places_.size() && !inner.hadErrors;
    if (!cursor.empty() && !is_valid)
      throw rejected{"cursor: must be the cursor of the previous page"};

    deadline_ = node_->ports.clock->now() + page_time_max;
    continue_page(place, {inner.begin(), inner.end()}, limit);
  }

 private:
  /// Sends one burst, to the `selected` places.
  ///
  /// A busy node may reject the last requests of a burst as overloaded. If the operator repeated
  /// the whole request, the same partitions would be rejected again. on_burst_ended() therefore
  /// starts another burst with only the rejected ones.
  void ask_each(const std::vector<std::size_t>& selected) {
    waiting_ = selected.size();
    failure_.clear();
    for (const auto i : selected)
      submit(i, {}, 0, [this, i, count = selected.size()](const call_outcome& result) {
        if (result.kind != outcome_kind::done) record_failure(i, result);
        --waiting_;
        if (waiting_ == 0) on_burst_ended(count);
      });
  }

  /// Starts the next burst, or responds. If all `count` partitions of this burst were overloaded,
  /// the next one waits, so that the queues can drain.
  void on_burst_ended(std::size_t count) {
    duration pause{0};
    if (overloaded_.size() >= count) {
      pause = backoff{overload_backoff_min}.delay(backoff_count_);
      ++backoff_count_;
    }

    // Asking again helps only if overload is the sole obstacle, and if there is time left.
    auto& clock = *node_->ports.clock;
    const bool has_other_failures = overloaded_.size() + replies_.size() < places_.size();
    const bool is_out_of_time = pause > overload_backoff_max || clock.now() + pause >= deadline_;
    if (overloaded_.empty() || has_other_failures || is_out_of_time) return conclude();

    // The gateway runs the timer's task, which keeps the round on the event loop.
    const auto* service = places_[overloaded_.front()].first;
    clock.after(
        pause, node_->registry->find(gateway_key(service->name())),
        task{[this, self = shared_from_this()] { ask_each(std::exchange(overloaded_, {})); }});
  }

  void record_failure(std::size_t place, const call_outcome& result) {
    if (result.kind == outcome_kind::rejected) {
      if (is_handler_rejection(result.reason)) refusal_ = result.text;
      if (result.reason == message::Reason::OVERLOADED) overloaded_.push_back(place);
    }
    const auto [service, partition] = places_[place];
    if (failure_.empty())
      failure_ = group_name(service->name(), {partition, service->partitions}) + ": " + result.text;
  }

  /// Responds after the last burst.
  void conclude() {
    // The request has succeeded everywhere, or a read can do without the failed partitions.
    if (failure_.empty() || (tolerates_failures_ && !replies_.empty())) return respond(failure_);

    // If no partition has carried the request out, and one has found it invalid, it is the client's
    // fault.
    if (replies_.empty() && !refusal_.empty()) return reply_.send(http_error(400, refusal_));
    if (tolerates_failures_)
      return reply_.send(
          unknown_response("no partition has replied (" + failure_ + ')', message::Reason::NONE));

    // Some partitions may have applied the change, so the outcome is unknown.
    reply_.send(unknown_response(
        fmt::format("{} of {} partitions have confirmed the request; repeat it to complete it ({})",
                    replies_.size(), places_.size(), failure_),
        message::Reason::NONE));
  }

  /// Asks the partition at `place` for up to `room` results after `cursor`, and goes on from there.
  void continue_page(std::size_t place, const std::string& cursor, std::uint32_t room) {
    submit(place, cursor, room, [this, place, room](const call_outcome& result) {
      // A rejection would tell the client that nothing has changed. That is wrong if an earlier
      // partition of this page has already applied the change.
      if (result.kind != outcome_kind::done && may_have_written_)
        return reply_.send(
            unknown_response(result.text + "; repeat the request to complete it", result.reason));
      if (result.kind != outcome_kind::done)
        return reply_.send(rejected_response(result.reason, result.text));

      // Stay at this partition while it has more results. Otherwise, go on to the next.
      const auto page = replies_.back().open();
      const auto rest = room - std::min(room, page->getKeys().size() + page->getWork().size());
      const auto next = page->hasCursor() ? place : place + 1;
      if (next == places_.size()) return respond("");
      if (rest == 0 || node_->ports.clock->now() >= deadline_)
        return respond(fmt::format("{}-{}", next, kj::encodeHex(page->getCursor()).cStr()));
      continue_page(next, std::string{text_of(page->getCursor())}, rest);
    });
  }

  /// Sends one request to the partition at `place`. Adds a reply to `replies_`, and calls `then`
  /// with any outcome.
  void submit(std::size_t place, const std::string& cursor, std::uint32_t count_max,
              std::function<void(const call_outcome&)> then) {
    const auto* service = places_[place].first;
    auto body = std::make_shared<capnp::MallocMessageBuilder>(64);
    auto request = body->initRoot<OperatorRequest>();
    request.setPartition(places_[place].second);
    request.setCursor(data_of(cursor));
    request.setCountMax(count_max);
    fill_(request);

    // In the schema, the operations up to INSPECT are those that only read. Any other one must
    // survive a failover, so it waits for a quorum, whatever the service's default level is.
    submit_options options{.read_only = request.which() <= OperatorRequest::INSPECT};
    if (!options.read_only && !service->is_multi_writer)
      options.acknowledge = acknowledgement::quorum;

    // The callback keeps the round alive, so `then` may capture `this`.
    const auto callback = [self = shared_from_this(), service, is_write = !options.read_only,
                           then = std::move(then)](call_outcome result) {
      self->may_have_written_ |= is_write && result.kind != outcome_kind::rejected;
      if (result.kind == outcome_kind::done)
        self->replies_.push_back({service, std::move(result.reply)});
      then(result);
    };
    post(node_->registry->find(gateway_key(service->name())),
         execute_batch{{{capnp::typeId<OperatorRequest>(), std::move(body), callback, options}}});
  }

  /// Builds and sends the response on the worker, because rendering is too slow for the event loop.
  void respond(std::string cursor) {
    reply_.run_on_worker([self = shared_from_this(), cursor = std::move(cursor)] {
      if (auto body = self->write_(self->replies_, cursor); !body.empty())
        self->reply_.send({200, std::move(body)});
    });
  }

  node_ptr node_;
  http_reply reply_;
  operator_filler fill_;
  writer write_;
  /// The selected partitions, each with its service. A *place* is a position in this list.
  std::vector<std::pair<const hosted_service*, std::uint32_t>> places_;
  std::vector<partition_reply> replies_;
  bool tolerates_failures_ = false;
  bool may_have_written_ = false;  ///< True once a change has ended with anything but a rejection.
  std::size_t waiting_ = 0;        ///< The requests of the current burst without an outcome.
  std::vector<std::size_t> overloaded_;  ///< The places that have rejected the current burst.
  std::string failure_;                  ///< Describes the first partition that has failed.
  std::string refusal_;                  ///< Set if a partition has found the request invalid.
  unsigned backoff_count_ = 0;           ///< The pauses so far.
  time_point deadline_;                  ///< When the round stops asking further.
};

/// Renders the keys of all `replies`, in ascending order and without duplicates.
std::string key_list(const std::vector<partition_reply>& replies, const std::string& cursor) {
  std::set<std::string> keys;
  for (const auto& reply : replies)
    for (const auto opened = reply.open(); const auto key : opened->getKeys())
      keys.emplace(text_of(key));
  return make_json<message::KeyList>([&](message::KeyList::Builder out) {
    auto list = out.initKeys(static_cast<unsigned>(keys.size()));
    unsigned next = 0;
    for (const auto& each : keys) {
      list.set(next, each);
      ++next;
    }
    if (!cursor.empty()) out.setCursor(cursor);
  });
}

/// Renders whether any partition had the rule or the broadcast that was to be removed.
std::string report_removal(const std::vector<partition_reply>& replies, const std::string&) {
  const bool has_existed =
      std::ranges::any_of(replies, [](const auto& each) { return each.open()->getHasExisted(); });
  return make_json<message::Removal>([&](auto out) { out.setExisted(has_existed); });
}

std::string report_nothing(const std::vector<partition_reply>&, const std::string&) {
  return "{}";
}

/// Returns true if a partition's summary has pending work or a rule for `receiver`.
bool mentions_receiver(const std::vector<partition_reply>& replies, const std::string& service,
                       const std::string& receiver) {
  const auto is_in = [&](auto list) {
    for (const auto each : list)
      if (each.getService() == service && each.getReceiver() == receiver) return true;
    return false;
  };
  return std::ranges::any_of(replies, [&](const partition_reply& each) {
    const auto summary = each.open();
    return is_in(summary->getTotals()) || is_in(summary->getRules());
  });
}

/// Handles one request for an operator's path. The functions throw `rejected` for invalid input.
class operator_call {
 public:
  /// Runs one of the functions below, and responds if it throws.
  static void run(const routed_request& call, void (operator_call::*handle)() const) try {
    const auto& host = call.node->entity_host;
    if (std::ranges::none_of(host->services(), &hosted_service::has_entities))
      throw unknown_name{"this program has no entities"};
    (operator_call{call}.*handle)();
  } catch (const unknown_name& e) {
    call.reply.send(http_error(404, e.what()));
  } catch (const parked_error& e) {
    call.reply.send(rejected_response(e.reason, e.what()));
  } catch (const rejected& e) {
    call.reply.send(http_error(400, e.what()));
  }

  void list_keys() const {
    const auto prefix = key_parameter("prefix");
    if (const auto refusal =
            call_.access.authorize(user_role::read, {.keys = {prefix}}, call_.reply))
      return call_.reply.send(*refusal);
    const auto fill = [entity = find_entity().name, prefix](OperatorRequest::Builder step) {
      auto filter = step.initListKeys();
      filter.setEntity(entity);
      filter.setPrefix(data_of(prefix));
    };
    page(round(host_.find_service(call_.names[0]), fill, key_list));
  }

  /// Shows the state, the flow and the pending work of one entity.
  void inspect() const {
    const auto& entity = find_entity();
    const auto key = key_parameter("key");
    const auto write = [&host = host_, &entity, key](const auto& replies,
                                                     const std::string& failure) {
      return make_json<message::EntityReport>([&](message::EntityReport::Builder out) {
        out.setEntity(entity.name + "[" + escape_key(key) + "]");
        write_entity_report(out, host, entity, replies);
        if (!failure.empty())
          out.initIncomplete(1).set(0, "a partition has not replied: " + failure);
      });
    };
    const auto fill = [service = call_.names[0], &entity, key](auto step) {
      entities::set_address(step.initInspect(), {service, entity.name}, key);
    };
    // Pending work for the entity may be stored in any partition of any service.
    round(nullptr, fill, write)->ask_all(/*tolerates_failures=*/true);
  }

  /// Lists the entities that are stuck, or whose flows match a filter.
  void search() const {
    const auto& query = call_.request.query;
    const auto filters = query.count("stuck_seconds") + query.count("step") +
                         query.count("needs_step") + (call_.is_true("unfinished") ? 1u : 0u);
    if (filters != 1)
      throw rejected{
          "pass exactly one of the parameters key, stuck_seconds, unfinished=true, step and "
          "needs_step"};
    if (query.contains("stuck_seconds"))
      list_stuck();
    else
      list_flows();
  }

  /// Makes the flow of one entity fail.
  void fail() const {
    const auto& entity = find_entity();
    const auto key = key_parameter("key");
    const auto reason = call_.text("reason");
    if (key.empty() || reason.empty()) throw rejected{"pass the parameters key and reason"};
    const auto fill = [&entity, key, reason,
                       abandons = call_.is_true("abandon")](OperatorRequest::Builder step) {
      auto order = step.initFail();
      order.setEntity(entity.name);
      order.setKey(data_of(key));
      order.setReason(entities::shortened(reason));
      order.setAbandons(abandons);
    };
    const auto* owner = host_.find_service(call_.names[0]);
    round(owner, fill, report_nothing)->ask_once(find_partition(*owner, entity.name, key));
  }

  /// Sends a message to one entity, or broadcasts it to all entities with a prefix.
  void send() const {
    // The message must have a handler that writes, and that copes with the service's replication.
    const auto& entity = find_entity();
    const auto* owner = host_.find_service(call_.names[0]);
    const auto* handler = entity.find(type_id(&entity, call_.names[2]));
    if (handler == nullptr || handler->is_read_only)
      throw rejected{entity.name + " has no handler for " + call_.names[2] + " that can write"};
    if (owner->is_multi_writer && !entity.tolerates_repeats)
      throw rejected{owner->name() + " has several writers, so " + entity.name +
                     " could get the message twice, but does not declare tolerates_repeats"};

    // Check the id, which names the broadcast, and the message itself.
    const auto id = call_.text("id");
    if (id.size() > broadcast_id_bytes_max || !is_plain_name(id, "-_"))
      throw rejected{"id: must have 1 to 64 lowercase letters, digits, '-' and '_'"};
    capnp::MallocMessageBuilder body;
    auto fields = body.initRoot<capnp::DynamicStruct>(handler->request);
    auto parsed = from_json_body(call_.request.body, fields);
    if (parsed) parsed = check_numbers(fields.asReader());
    if (!parsed) throw rejected{parsed.error().text};

    const auto key = key_parameter("key");
    if (key.empty()) require_one_of("prefix", "all", "key, prefix and all=true");

    // The partitions deliver independently, so each gets its share of the rate.
    const auto rate =
        static_cast<double>(call_.number("rate", broadcast_rate_default)) / owner->partitions;
    const auto fill = [id, &entity, rate, key, prefix = key_parameter("prefix"),
                       type_id = handler->type(),
                       bytes = to_bytes(body)](OperatorRequest::Builder step) {
      auto sent = step.initSend();
      sent.setId(id);
      sent.setEntity(entity.name);
      sent.setType(type_id);
      sent.setBody(data_of(bytes));
      sent.setRatePerSecond(rate);
      if (key.empty())
        sent.setPrefix(data_of(prefix));
      else
        sent.setKey(data_of(key));
    };
    const auto started = round(owner, fill, report_nothing);
    if (key.empty())
      started->ask_all(/*tolerates_failures=*/false);
    else
      started->ask_one(find_partition(*owner, entity.name, key));
  }

  void cancel() const {
    const auto fill = [id = call_.names[0]](auto step) { step.setCancelBroadcast(id); };
    round(nullptr, fill, report_removal)->ask_all(/*tolerates_failures=*/false);
  }

  void summarize() const {
    const auto write = [&host = host_](const auto& replies, const std::string& failure) {
      return make_json<message::PendingSummary>([&](message::PendingSummary::Builder out) {
        write_pending_summary(out, host, replies);
        if (!failure.empty()) out.setIncomplete("a partition has not replied: " + failure);
      });
    };
    const auto fill = [](auto step) { step.setSummarize(); };
    round(nullptr, fill, write)->ask_all(/*tolerates_failures=*/true);
  }

  void list_pending() const { if_receiver_exists(&operator_call::find_work); }
  void park() const {
    require_explicit_rule();
    if_receiver_exists(&operator_call::set_rule);
  }
  void retry() const { if_receiver_exists(&operator_call::retry_effects); }

  void unpark() const {
    require_explicit_rule();
    const auto fill = [write = rule()](auto step) { write(step.initUnpark()); };
    round(nullptr, fill, report_removal)->ask_all(/*tolerates_failures=*/false);
  }

 private:
  explicit operator_call(const routed_request& call)
      : call_(call), host_(*call.node->entity_host) {}

  std::shared_ptr<partition_round> round(const hosted_service* only, operator_filler fill,
                                         partition_round::writer write) const {
    return std::make_shared<partition_round>(call_.node, only, call_.reply, std::move(fill),
                                             std::move(write));
  }

  /// Starts `started` for the page that the parameters `cursor` and `limit` select.
  void page(const std::shared_ptr<partition_round>& started) const {
    started->ask_for_page(call_.text("cursor"),
                          static_cast<std::uint32_t>(call_.number("limit", page_size_default)));
  }

  /// Returns the receiver that the path names, or null if the program lacks it.
  const detail::receiver_info* find_receiver() const {
    return host_.find_receiver({call_.names[0], call_.names[1]});
  }

  const detail::receiver_info& find_entity() const {
    const auto& service = call_.names[0];
    if (host_.find_service(service) == nullptr)
      throw unknown_name{"there is no service " + service};
    const auto* found = find_receiver();
    if (found == nullptr || found->kind != detail::receiver_kind::entity)
      throw unknown_name{"service " + service + " has no entity type " + call_.names[1]};
    return *found;
  }

  /// Calls `then` if the receiver of the path exists, so that a misspelled name is an error. A
  /// receiver that a release has removed exists while it has pending work or a rule.
  void if_receiver_exists(void (operator_call::*then)() const) const {
    if (find_receiver() != nullptr) return (this->*then)();

    // The program lacks the receiver, so ask the partitions whether they still know it.
    const auto decide = [call = call_, then](const auto& replies, const std::string& failure) {
      if (mentions_receiver(replies, call.names[0], call.names[1]))
        run(call, then);
      else if (!failure.empty())
        call.reply.send(
            unknown_response("a partition has not replied: " + failure, message::Reason::NONE));
      else
        call.reply.send(http_error(
            404, "service " + call.names[0] + " has no entity type or effect " + call.names[1]));
      return std::string{};
    };
    const auto fill = [](auto step) { step.setSummarize(); };
    round(nullptr, fill, decide)->ask_all(/*tolerates_failures=*/true);
  }

  /// Throws unless the request has either the parameter `narrow` or the switch `wide`. If a missing
  /// parameter selected everything, a client's unset variable would do so too.
  void require_one_of(const char* narrow, const char* wide, const char* choices) const {
    if (call_.request.query.contains(narrow) == call_.is_true(wide))
      throw rejected{std::string{"pass exactly one of the parameters "} + choices};
  }

  void require_explicit_rule() const {
    require_one_of("type", "all_types", "type and all_types=true");
    require_one_of("key", "all_keys", "key and all_keys=true");
  }

  /// Returns the parameter `name`, which is a key or a prefix, or an empty string if it is absent.
  std::string key_parameter(const char* name) const {
    auto key = call_.text(name);
    if (!key.empty()) detail::check_entity_key(key);
    return key;
  }

  /// Returns the id of the message type `name` of `receiver`, which may be null. Returns 0, which
  /// stands for all types, if `name` is empty.
  ///
  /// The step of a flow can await an answer for which its own entity has no handler. For a receiver
  /// with steps, the name is therefore also looked up among the handlers of all other receivers.
  std::uint64_t type_id(const detail::receiver_info* receiver, const std::string& name) const {
    std::uint64_t id = 0;
    if (name.empty()) return id;

    // A type that the program no longer has can be named only by its id.
    constexpr std::string_view id_prefix = "@0x";
    if (name.starts_with(id_prefix)) {
      auto digits = std::string_view{name}.substr(id_prefix.size());
      id = take_number<std::uint64_t, 16>(digits).value_or(0);
      if (digits.empty() && id != 0) return id;
    }

    // The receiver's own handler wins over the first type with this name elsewhere.
    const bool has_steps = receiver != nullptr && !receiver->steps.empty();
    const auto search = [&](const std::vector<detail::receiver_info>& receivers) {
      for (const auto& each : receivers)
        for (const auto& handler : each.handlers) {
          if (handler.name() != name) continue;
          if (&each == receiver || (id == 0 && has_steps)) id = handler.type();
        }
    };
    for (const auto& service : host_.services()) search(service.definition.receivers());
    search(host_.actors());
    if (id != 0) return id;
    throw unknown_name{"the receiver has no message type " + name +
                       "; `pending list` shows the types, or their ids as @0x..."};
  }

  /// Returns a function that writes the rule which the path and the parameters describe.
  std::function<void(message::ParkRule::Builder)> rule() const {
    return [names = call_.names, type = type_id(find_receiver(), call_.text("type")),
            key = key_parameter("key"), discards = call_.is_true("discard")](auto out) {
      out.setService(names[0]);
      out.setReceiver(names[1]);
      out.setType(type);
      out.setKey(data_of(key));
      out.setDiscards(discards);
    };
  }

  void list_stuck() const {
    const auto& entity = find_entity();
    const auto fill = [service = call_.names[0], &entity, prefix = key_parameter("prefix"),
                       seconds = call_.number("stuck_seconds", 0)](OperatorRequest::Builder step) {
      auto filter = step.initFindWork().initStuck();
      entities::set_address(filter.initEntities(), {service, entity.name}, prefix);
      filter.setAgeMillis(static_cast<std::int64_t>(seconds) * 1000);
    };
    page(round(nullptr, fill, key_list));
  }

  /// Lists the entities whose flows are at a step, or still need it. An unknown step name is no
  /// error, because operators also look for the flows of a step that a release has removed.
  void list_flows() const {
    const auto& entity = find_entity();
    const auto stored_name = [&](const std::string& name) {
      const auto found = std::ranges::find(entity.steps, name, &detail::step_info::name);
      return found == entity.steps.end() ? name : found->stored_name;
    };
    const auto fill = [service = call_.names[0], &entity, prefix = key_parameter("prefix"),
                       current = stored_name(call_.text("step")),
                       needed =
                           stored_name(call_.text("needs_step"))](OperatorRequest::Builder step) {
      auto filter = step.initFindWork().initFlows();
      entities::set_address(filter.initEntities(), {service, entity.name}, prefix);
      filter.setStep(current);
      filter.setNeededStep(needed);
    };
    page(round(host_.find_service(call_.names[0]), fill, key_list));
  }

  /// Responds with the work that the partitions return for `fill`.
  void page_of_work(operator_filler fill) const {
    const auto write = [&host = host_](const std::vector<partition_reply>& replies,
                                       const std::string& cursor) {
      return make_json<message::PendingList>([&](message::PendingList::Builder out) {
        write_work_items([&](unsigned size) { return out.initPending(size); }, host, replies,
                         false);
        out.setTimeMillis(replies.back().open()->getNowMillis());
        if (!cursor.empty()) out.setCursor(cursor);
      });
    };
    page(round(nullptr, std::move(fill), write));
  }

  void find_work() const {
    page_of_work([fill = rule()](auto step) { fill(step.initFindWork().initRule()); });
  }

  void retry_effects() const {
    if (const auto* found = find_receiver(); found && found->kind == detail::receiver_kind::entity)
      throw rejected{found->name +
                     " is an entity type, and only effects are retried; name an effect that "
                     "`pending list` shows"};
    page_of_work([fill = rule()](auto step) { fill(step.initRetry()); });
  }

  void set_rule() const {
    const auto fill = [write = rule()](auto step) { write(step.initPark()); };
    round(nullptr, fill, report_nothing)->ask_all(/*tolerates_failures=*/false);
  }

  /// Throws parked_error if the service's function partition_by() is parked.
  std::uint32_t find_partition(const hosted_service& owner, std::string_view entity,
                               std::string_view key) const {
    const entities::partition_by_scope<work_scope> running{*call_.node, owner, key,
                                                           sender_id::program};
    return owner.partition_of_entity(entity, key);
  }

  const routed_request& call_;
  const entities::entity_host& host_;
};

}  // namespace

void list_entity_keys(const routed_request& call) {
  operator_call::run(call, &operator_call::list_keys);
}

void inspect_entity(const routed_request& call) {
  operator_call::run(call, &operator_call::inspect);
}

void search_entities(const routed_request& call) {
  operator_call::run(call, &operator_call::search);
}

void fail_one_entity(const routed_request& call) {
  operator_call::run(call, &operator_call::fail);
}

void send_to_entities(const routed_request& call) {
  operator_call::run(call, &operator_call::send);
}

void cancel_broadcast(const routed_request& call) {
  operator_call::run(call, &operator_call::cancel);
}

void summarize_pending_work(const routed_request& call) {
  operator_call::run(call, &operator_call::summarize);
}

void list_pending_work(const routed_request& call) {
  operator_call::run(call, &operator_call::list_pending);
}

void park_work(const routed_request& call) {
  operator_call::run(call, &operator_call::park);
}

void retry_effects(const routed_request& call) {
  operator_call::run(call, &operator_call::retry);
}

void unpark_work(const routed_request& call) {
  operator_call::run(call, &operator_call::unpark);
}

}  // namespace understudy
