#include "actors/http/operator_api.hpp"

#include "actors/client/gateway.hpp"
#include "actors/http/admin_responses.hpp"
#include "actors/http/entity_reports.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/entity/outbox.hpp"
#include "runtime/json/json.hpp"

#include <capnp/dynamic.h>
#include <fmt/format.h>
#include <kj/encoding.h>

#include <charconv>

namespace understudy {

namespace {

using entities::hosted_service;
using message::OperatorRequest;
using operator_filler = std::function<void(OperatorRequest::Builder)>;

/// Makes the response 404. Any other `rejected` makes it 400.
struct unknown_name : rejected {
  using rejected::rejected;
};

std::string parameter(const http_request& request, const char* name) {
  const auto found = request.query.find(name);
  return found == request.query.end() ? std::string{} : found->second;
}

std::uint64_t number_parameter(const http_request& request, const char* name,
                               std::uint64_t fallback, std::uint64_t min, std::uint64_t max) {
  if (!request.query.contains(name)) return fallback;
  const auto text = parameter(request, name);
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc{} || end != text.data() + text.size() || number < min || number > max)
    throw rejected{fmt::format("{}: must be a number from {} to {}", name, min, max)};
  return number;
}

void allow_parameters(const http_request& request, std::initializer_list<std::string_view> names) {
  if (const auto error = validate_query(request, names); !error.empty()) throw rejected{error};
}

/// The requests to the partitions that answer one HTTP request. Only the event loop accesses the
/// object once it has started.
class partition_round : public std::enable_shared_from_this<partition_round> {
 public:
  /// Builds the body of the response from the replies, and from the cursor of the next page.
  using writer =
      std::function<std::string(const std::vector<partition_reply>&, const std::string&)>;

  /// A null `only` selects the partitions of all services with entities.
  partition_round(node_ptr node, const hosted_service* only, http_reply reply, operator_filler fill,
                  writer write)
      : node_(std::move(node)),
        reply_(std::move(reply)),
        fill_(std::move(fill)),
        write_(std::move(write)) {
    for (const auto& service : node_->entity_host->services())
      for (std::uint32_t i = 0; i < service.partitions; ++i)
        if (only != nullptr ? &service == only : service.has_entities())
          places_.emplace_back(&service, i);
    reply_.set_fallback(2 * node_->timing.request_timeout,
                        unknown_response("the node stopped or did not respond in time"));
  }

  /// Asks all partitions at once. A read may go on without the partitions that fail, which
  /// `write` then receives in place of a cursor.
  void ask_all(bool tolerates_failures) {
    for (std::size_t i = 0; i < places_.size(); ++i)
      submit(i, {}, 0, [this, i, tolerates_failures](const call_outcome& result) {
        if (result.kind == outcome_kind::rejected && is_handler_rejection(result.reason))
          refusal_ = result.text;
        if (result.kind != outcome_kind::done && failure_.empty())
          failure_ = group_name(places_[i].first->name(),
                                {places_[i].second, places_[i].first->partitions}) +
                     ": " + result.text;
        if (++answered_ < places_.size()) return;
        if (failure_.empty() || (tolerates_failures && !replies_.empty())) return respond(failure_);
        if (replies_.empty() && !refusal_.empty()) return reply_.send(http_error(400, refusal_));
        if (tolerates_failures)
          return reply_.send(unknown_response("no partition has replied (" + failure_ + ')'));
        reply_.send(unknown_response(fmt::format(
            "{} of {} partitions have confirmed the request; repeat it to complete it ({})",
            replies_.size(), places_.size(), failure_)));
      });
  }

  /// Asks one partition after another from `cursor` on, until the page has `limit` results or has
  /// taken its time. Throws `rejected` for an invalid cursor.
  void ask_for_page(std::string_view cursor, std::uint32_t limit) {
    const auto dash = std::min(cursor.find('-'), cursor.size());
    const auto digits = cursor.substr(std::min(dash + 1, cursor.size()));
    const auto inner = kj::decodeHex({digits.data(), digits.size()});
    std::size_t place = 0;
    if (!cursor.empty() &&
        (std::from_chars(cursor.data(), cursor.data() + dash, place).ptr != cursor.data() + dash ||
         dash == 0 || dash == cursor.size() || place >= places_.size() || inner.hadErrors))
      throw rejected{"cursor: must be the cursor of the previous page"};
    deadline_ = node_->ports.clock->now() + std::chrono::milliseconds{60};
    continue_page(place, {inner.begin(), inner.end()}, limit);
  }

 private:
  void continue_page(std::size_t place, const std::string& cursor, std::uint32_t room) {
    submit(place, cursor, room, [this, place, room](const call_outcome& result) {
      if (result.kind != outcome_kind::done)
        return reply_.send(rejected_response(result.reason, result.text));
      const auto page = replies_.back().open();
      const auto rest = room - std::min(room, page->getKeys().size() + page->getWork().size());
      const auto next = page->hasCursor() ? place : place + 1;
      if (next == places_.size()) return respond("");
      if (rest == 0 || node_->ports.clock->now() >= deadline_)
        return respond(fmt::format("{}-{}", next, kj::encodeHex(page->getCursor()).cStr()));
      continue_page(next, std::string{text_of(page->getCursor())}, rest);
    });
  }

  void submit(std::size_t place, const std::string& cursor, std::uint32_t count_max,
              std::function<void(const call_outcome&)> then) {
    const auto* service = places_[place].first;
    auto body = std::make_shared<capnp::MallocMessageBuilder>(64);
    auto request = body->initRoot<OperatorRequest>();
    request.setPartition(places_[place].second);
    request.setCursor(data_of(cursor));
    request.setCountMax(count_max);
    fill_(request);
    submit_options options{.read_only = request.which() <= OperatorRequest::INSPECT};
    if (!options.read_only && !service->is_multi_writer)
      options.acknowledge = acknowledgement::quorum;
    const auto callback = [self = shared_from_this(), service,
                           then = std::move(then)](call_outcome result) {
      if (result.kind == outcome_kind::done)
        self->replies_.push_back({service, std::move(result.reply)});
      then(result);
    };
    post(node_->registry->find(gateway_key(service->name())),
         execute_batch{{{capnp::typeId<OperatorRequest>(), std::move(body), callback, options}}});
  }

  void respond(std::string cursor) {
    reply_.run_on_worker([self = shared_from_this(), cursor = std::move(cursor)] {
      self->reply_.send({200, self->write_(self->replies_, cursor)});
    });
  }

  node_ptr node_;
  http_reply reply_;
  operator_filler fill_;
  writer write_;
  std::vector<std::pair<const hosted_service*, std::uint32_t>> places_;
  std::vector<partition_reply> replies_;
  std::size_t answered_ = 0;
  std::string failure_;  ///< Describes the first partition that has failed.
  std::string refusal_;  ///< Set if a partition has found the request invalid.
  time_point deadline_;
};

std::string key_list(const std::vector<partition_reply>& replies, const std::string& cursor) {
  std::set<std::string> keys;
  for (const auto& reply : replies)
    for (const auto opened = reply.open(); const auto key : opened->getKeys())
      keys.emplace(text_of(key));
  return make_json<message::KeyList>([&](message::KeyList::Builder out) {
    auto list = out.initKeys(static_cast<unsigned>(keys.size()));
    for (unsigned i = 0; const auto& each : keys) list.set(i++, each);
    if (!cursor.empty()) out.setCursor(cursor);
  });
}

std::string report_removal(const std::vector<partition_reply>& replies, const std::string&) {
  const bool has_existed =
      std::ranges::any_of(replies, [](const auto& each) { return each.open()->getHasExisted(); });
  return make_json<message::Removal>([&](auto out) { out.setExisted(has_existed); });
}

std::string report_nothing(const std::vector<partition_reply>&, const std::string&) {
  return "{}";
}

/// Handles one request for an operator's path. The functions throw `rejected` for invalid input.
class operator_call {
 public:
  operator_call(const node_ptr& node, const http_request& request, const http_reply& reply)
      : node_(node), host_(*node->entity_host), request_(request), reply_(reply) {}

  /// `path` holds the segments after /api/v1/.
  void dispatch(const std::vector<std::string>& path) {
    const auto is = [&](const char* method, const char* first, std::size_t size) {
      return request_.method == method && path[0] == first && path.size() == size;
    };
    if (is("GET", "entities", 3))
      return request_.query.contains("key") ? inspect(path[1], path[2])
                                            : list_stuck(path[1], path[2]);
    if (is("POST", "entities", 4)) return broadcast(path[1], path[2], path[3]);
    if (is("GET", "pending", 1)) return summarize();
    if (is("GET", "pending", 3)) return list_pending(path[1], path[2]);
    if (is("POST", "pending", 4) && (path[3] == "park" || path[3] == "unpark"))
      return change_rule(path[1], path[2], path[3] == "park");
    if (is("POST", "broadcasts", 3) && path[2] == "cancel")
      return round(
                 nullptr, [id = path[1]](auto step) { step.setCancelBroadcast(id); },
                 report_removal)
          ->ask_all(false);
    throw unknown_name{"no such path"};
  }

  void list_keys(const std::string& service, const std::string& entity) {
    allow_parameters(request_, {"prefix", "cursor", "limit"});
    find_entity(service, entity);
    const auto fill = [entity,
                       prefix = parameter(request_, "prefix")](OperatorRequest::Builder step) {
      step.initListKeys().setEntity(entity);
      step.getListKeys().setPrefix(data_of(prefix));
    };
    page(round(host_.find_service(service), fill, key_list));
  }

 private:
  std::shared_ptr<partition_round> round(const hosted_service* only, operator_filler fill,
                                         partition_round::writer write) const {
    return std::make_shared<partition_round>(node_, only, reply_, std::move(fill),
                                             std::move(write));
  }
  void page(const std::shared_ptr<partition_round>& started) const {
    started->ask_for_page(
        parameter(request_, "cursor"),
        static_cast<std::uint32_t>(number_parameter(request_, "limit", 100, 1, 1000)));
  }

  const detail::receiver_info* find_receiver(const std::string& service,
                                             const std::string& name) const {
    const auto* owner = host_.find_service(service);
    if (owner == nullptr) throw unknown_name{"there is no service " + service};
    return owner->find(name);
  }
  const detail::receiver_info& find_entity(const std::string& service,
                                           const std::string& name) const {
    const auto* found = find_receiver(service, name);
    if (found == nullptr || found->kind != detail::receiver_kind::entity)
      throw unknown_name{"service " + service + " has no entity type " + name};
    return *found;
  }

  /// Returns the id of the message type `name` of `receiver`, which may be null. The answer that
  /// only a step awaits has no handler there, so any receiver's name of a type counts.
  std::uint64_t type_id(const detail::receiver_info* receiver, const std::string& name) const {
    std::uint64_t id = 0;
    if (name.empty() || (name.starts_with("@0x") &&
                         std::from_chars(name.data() + 3, name.data() + name.size(), id, 16).ptr ==
                             name.data() + name.size() &&
                         id != 0))
      return id;
    for (const auto& service : host_.services())
      for (const auto& each : service.definition.receivers())
        for (const auto& handler : each.handlers)
          if (handler.name() == name &&
              (&each == receiver || (id == 0 && receiver != nullptr && !receiver->steps.empty())))
            id = handler.type();
    if (id != 0) return id;
    throw unknown_name{"the receiver has no message type " + name +
                       "; `pending list` shows the types, or their ids as @0x..."};
  }

  std::function<void(message::ParkRule::Builder)> rule_of(const std::string& service,
                                                          const std::string& receiver) const {
    const auto* owner = host_.find_service(service);
    return [service, receiver,
            type = type_id(owner ? owner->find(receiver) : nullptr, parameter(request_, "type")),
            key = parameter(request_, "key"),
            discards = parameter(request_, "discard") == "true"](auto rule) {
      rule.setService(service);
      rule.setReceiver(receiver);
      rule.setType(type);
      rule.setKey(data_of(key));
      rule.setDiscards(discards);
    };
  }

  void inspect(const std::string& service, const std::string& name) {
    allow_parameters(request_, {"key"});
    const auto& entity = find_entity(service, name);
    const auto key = parameter(request_, "key");
    detail::check_entity_key(key);
    const auto write = [&host = host_, &entity, key](const auto& replies,
                                                     const std::string& failure) {
      return make_json<message::EntityReport>([&](message::EntityReport::Builder out) {
        out.setEntity(entity.name + "[" + escape_key(key) + "]");
        write_entity_report(out, host, entity, replies);
        if (!failure.empty())
          out.initIncomplete(1).set(0, "a partition has not replied: " + failure);
      });
    };
    round(
        nullptr,
        [service, name, key](auto step) {
          entities::set_address(step.initInspect(), {service, name}, key);
        },
        write)
        ->ask_all(true);
  }

  void list_stuck(const std::string& service, const std::string& name) {
    allow_parameters(request_, {"stuck_seconds", "prefix", "cursor", "limit"});
    find_entity(service, name);
    if (!request_.query.contains("stuck_seconds"))
      throw rejected{"pass the parameter key or stuck_seconds"};
    const auto fill = [service, name, prefix = parameter(request_, "prefix"),
                       seconds = number_parameter(request_, "stuck_seconds", 0, 0, UINT32_MAX)](
                          OperatorRequest::Builder step) {
      auto filter = step.initFindWork().initStuck();
      entities::set_address(filter.initEntities(), {service, name}, prefix);
      filter.setAgeMillis(static_cast<std::int64_t>(seconds) * 1000);
    };
    page(round(nullptr, fill, key_list));
  }

  void broadcast(const std::string& service, const std::string& name, const std::string& type) {
    allow_parameters(request_, {"id", "rate"});
    const auto& entity = find_entity(service, name);
    const auto* owner = host_.find_service(service);
    const auto* handler = entity.find(type_id(&entity, type));
    if (handler == nullptr || handler->is_read_only)
      throw rejected{name + " has no handler for " + type + " that can write"};
    if (owner->is_multi_writer && !entity.tolerates_repeats)
      throw rejected{service + " has several writers, so " + name +
                     " could get the message twice, but does not declare tolerates_repeats"};
    const auto id = parameter(request_, "id");
    if (id.empty() || id.size() > 64 ||
        id.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_") != id.npos)
      throw rejected{"id: must have 1 to 64 lowercase letters, digits, '-' and '_'"};
    capnp::MallocMessageBuilder body;
    if (const auto parsed = from_json(request_.body.empty() ? "{}" : request_.body,
                                      body.initRoot<capnp::DynamicStruct>(handler->request));
        !parsed)
      throw rejected{parsed.error().text};
    const auto rate = static_cast<double>(number_parameter(request_, "rate", 1000, 1, 1'000'000)) /
                      owner->partitions;
    const auto fill = [id, name, rate, type_id = handler->type(),
                       bytes = to_bytes(body)](OperatorRequest::Builder step) {
      auto started = step.initStartBroadcast();
      started.setId(id);
      started.setEntity(name);
      started.setType(type_id);
      started.setBody(data_of(bytes));
      started.setRatePerSecond(rate);
    };
    round(owner, fill, report_nothing)->ask_all(false);
  }

  void summarize() {
    allow_parameters(request_, {});
    const auto write = [&host = host_](const auto& replies, const std::string& failure) {
      return make_json<message::PendingSummary>([&](message::PendingSummary::Builder out) {
        write_pending_summary(out, host, replies);
        if (!failure.empty()) out.setIncomplete("a partition has not replied: " + failure);
      });
    };
    round(
        nullptr, [](auto step) { step.setSummarize(); }, write)
        ->ask_all(true);
  }

  void list_pending(const std::string& service, const std::string& receiver) {
    allow_parameters(request_, {"type", "key", "cursor", "limit"});
    const auto write = [&host = host_](const std::vector<partition_reply>& replies,
                                       const std::string& cursor) {
      return make_json<message::PendingList>([&](message::PendingList::Builder out) {
        write_work_items([&](unsigned size) { return out.initPending(size); }, host, replies,
                         false);
        out.setTimeMillis(replies.back().open()->getNowMillis());
        if (!cursor.empty()) out.setCursor(cursor);
      });
    };
    page(round(
        nullptr,
        [fill = rule_of(service, receiver)](auto step) { fill(step.initFindWork().initRule()); },
        write));
  }

  void change_rule(const std::string& service, const std::string& receiver, bool is_park) {
    allow_parameters(request_, {"type", "key", "discard"});
    const auto fill = [is_park,
                       write_rule = rule_of(service, receiver)](OperatorRequest::Builder step) {
      write_rule(is_park ? step.initPark() : step.initUnpark());
    };
    round(nullptr, fill, is_park ? report_nothing : report_removal)->ask_all(false);
  }

  const node_ptr& node_;
  const entities::entity_host& host_;
  const http_request& request_;
  const http_reply& reply_;
};

template <class F>
void run_operator_call(const node_ptr& node, const http_request& request, const http_reply& reply,
                       F f) try {
  if (!node->entity_host ||
      std::ranges::none_of(node->entity_host->services(), &hosted_service::has_entities))
    throw unknown_name{"this program has no entities"};
  operator_call call{node, request, reply};
  f(call);
} catch (const unknown_name& e) {
  reply.send(http_error(404, e.what()));
} catch (const rejected& e) {
  reply.send(http_error(400, e.what()));
}

}  // namespace

bool is_operator_path(std::string_view path) {
  return path.starts_with("/api/v1/entities/") || path.starts_with("/api/v1/pending") ||
         path.starts_with("/api/v1/broadcasts/");
}

void handle_operator_request(const node_ptr& node, const http_request& request,
                             const http_reply& reply) {
  std::vector<std::string> segments{""};
  for (const char c : request.path.substr(std::string_view{"/api/v1/"}.size()))
    c == '/' ? void(segments.emplace_back()) : segments.back().push_back(c);
  run_operator_call(node, request, reply, [&](operator_call& call) { call.dispatch(segments); });
}

void list_entity_keys(const node_ptr& node, const std::string& service, const std::string& entity,
                      const http_request& request, const http_access& access,
                      const http_reply& reply) {
  if (!access.allows(user_role::read, parameter(request, "prefix")))
    return reply.send(access.refuse("access to all keys with the given prefix"));
  run_operator_call(node, request, reply,
                    [&](operator_call& call) { call.list_keys(service, entity); });
}

}  // namespace understudy
