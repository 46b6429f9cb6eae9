// The class operator_operation executes one request. execute() selects the action. Most actions are
// built on search(), which visits the records of one *section* (one kind of the framework's
// records, such as timers) in the order of their names, until a limit is reached. The reply then
// carries a *cursor* of the form `NUMBER NAME`, with which the operator's tool continues.
//
// An *owner* is the prefix that the names of an entity's records share: its type and its key. The
// *index* is the replica's in-memory list of pending work. A *park rule* is an operator's order to
// end certain work without running it, and a *broadcast* sends a message to all entities of a type.
#include "actors/entity/operations/inspection.hpp"

#include "actors/entity/dispatcher.hpp"
#include "actors/entity/flows/flow_record.hpp"
#include "actors/entity/node_environment.hpp"
#include "actors/entity/operations/procedures.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/service/key_scan.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace understudy::entities {

namespace {

using message::OperatorReply;
using message::OperatorRequest;
using message::StoredMessage;

/// The limits of one request: the records that it examines, their size, and its results.
constexpr std::size_t examined_records_max = 4096;
constexpr std::size_t examined_bytes_max = 8u << 20;
constexpr std::size_t operator_results_max = 1000;
/// The number of names that a search reads at a time.
constexpr std::size_t searched_names_max = 128;
/// A larger body or row is not returned.
constexpr std::size_t shown_body_bytes_max = 4096;
constexpr std::size_t inspected_items_max = 100;
constexpr std::size_t inspected_rows_max = 5;

/// The sections that hold pending work, in the order of a search, with their names for people.
constexpr std::array<std::pair<section, const char*>, 7> work_sections{
    {{section::request, "open requests"},
     {section::timer, "timers"},
     {section::sent, "effects"},
     {section::dead, "dead letters"},
     {section::message, "messages"},
     {section::aside, "messages that are set aside"},
     {section::awaited, "awaited answers"}}};

/// Splits a cursor of the form `NUMBER TEXT`. An empty cursor gives 0 and an empty text.
std::pair<std::uint32_t, std::string> split_cursor(capnp::Data::Reader cursor) {
  auto text = text_of(cursor);
  const auto number = take_number<std::uint32_t>(text).value_or(0);
  return {number, std::string{text.substr(text.empty() ? 0 : 1)}};
}

/// Returns the cursor from which split_cursor() recovers `number` and `text`.
std::string join_cursor(std::size_t number, std::string_view text) {
  return fmt::format("{} {}", number, text);
}

bool is_of_type(message::EntityAddress::Reader address, message::EntityAddress::Reader type) {
  return address.getService() == type.getService() && address.getName() == type.getName();
}

/// Returns true if `flow` is at the filter's step, or may still have to undo its needed step.
bool is_selected_flow(message::WorkFilter::Flows::Reader filter, message::Flow::Reader flow) {
  using status = message::Flow::Step::Status;
  if (filter.getStep().size() > 0) return current_step_of(flow).getName() == filter.getStep();
  for (const auto step : flow.getSteps()) {
    const bool is_settled =
        step.getStatus() == status::UNDONE || step.getStatus() == status::NOT_UNDONE;
    if (step.getName() == filter.getNeededStep() && !is_settled) return true;
  }
  return filter.getNeededStep().size() == 0;
}

/// Executes one OperatorRequest.
class operator_operation {
 public:
  operator_operation(const entity_host& host, const hosted_service& owner, record_view& view,
                     OperatorReply::Builder reply)
      : owner_(owner),
        view_(view),
        partition_(view.partition().index),
        reply_(reply),
        environment_(host, owner, partition_),
        dispatcher_(environment_, view),
        records_(dispatcher_.hidden_records()) {}

  void execute(OperatorRequest::Reader request) {
    reply_.setNowMillis(view_.now_ms());
    count_max_ = std::clamp<std::size_t>(request.getCountMax(), 1, operator_results_max);

    // The schema lists the reading requests first. Of the others, those that relieve a node are
    // accepted even if its memory or disk is full (use_reserve()).
    if (request.which() <= OperatorRequest::INSPECT) view_.read_only();
    switch (request.which()) {
      case OperatorRequest::SUMMARIZE: return summarize();
      case OperatorRequest::LIST_KEYS: return list_keys(request);
      case OperatorRequest::FIND_WORK:
        if (request.getFindWork().isFlows()) return find_flows(request);
        return find_work(request);
      case OperatorRequest::INSPECT: return inspect(request.getInspect());
      case OperatorRequest::PARK:
        view_.use_reserve();
        return set_park_rule(records_, request.getPark());
      case OperatorRequest::UNPARK:
        view_.use_reserve();
        return reply_.setHasExisted(remove_park_rule(records_, request.getUnpark()));
      case OperatorRequest::SEND: return send_for_operator(records_, request.getSend());
      case OperatorRequest::CANCEL_BROADCAST:
        view_.use_reserve();
        return reply_.setHasExisted(end_broadcast(records_, request.getCancelBroadcast().cStr()));
      case OperatorRequest::FAIL: return fail(request.getFail());
      case OperatorRequest::RETRY: return retry(request);
    }
    throw rejected{"this node does not know the operator's request; finish the upgrade"};
  }

 private:
  /// One result of a search.
  struct found_work {
    std::string record;       ///< A StoredMessage, without its large parts.
    std::string dead_letter;  ///< The id, if the work is a dead letter.
    std::string waits_for;    ///< Why the work cannot run, or empty.
  };

  /// Returns `f(work)` for the partition's index, which must be complete.
  template <class F>
  auto with_index(F f) const {
    return owner_.index.with(partition_, [&](const partition_work& work) {
      if (work.scan_cursor)
        throw overload_error{"the replica is still indexing its records; try again"};
      return f(work);
    });
  }

  /// Replies with the count and the age of the pending work of each type.
  void summarize() {
    std::map<work_type, work_total> totals;
    with_index([&](const partition_work& work) { work.tally.add_to(totals); });
    auto each = totals.begin();
    for (auto out : reply_.initTotals(static_cast<unsigned>(totals.size()))) {
      const auto& [type, total] = *each;
      ++each;
      out.setKind(static_cast<std::uint8_t>(type.kind));
      out.setService(type.service);
      out.setReceiver(type.receiver);
      out.setType(type.type);
      out.setCount(total.count);
      out.setOldestMillis(total.oldest_ms);
    }

    // The operator's standing orders: the park rules and the broadcasts.
    reply_.setRules(stored_park_rules(records_.get(section::park, ""))->getRules());
    const auto prefix = broadcast_procedure_name("");
    const auto names = records_.names(section::procedure, prefix, "", operator_results_max);
    auto name = names.begin();
    for (auto out : reply_.initBroadcasts(static_cast<unsigned>(names.size()))) {
      const stored_message procedure{records_.get(section::procedure, *name)};
      out.setId(name->substr(prefix.size()));
      ++name;
      out.setEntity(procedure->getReceiver().getName());
      out.setType(procedure->getType());
      out.setSent(procedure->getJob().getSent());
      out.setIsFinished(procedure->getJob().getIsFinished());
    }
  }

  /// Replies with one page of the keys of an entity type that start with a prefix.
  void list_keys(OperatorRequest::Reader request) {
    const auto kind = kind_prefix(request.getListKeys().getEntity().cStr());
    const auto [slot, key] = split_cursor(request.getCursor());
    auto page = scan_keys(view_, kind + std::string{text_of(request.getListKeys().getPrefix())},
                          {slot, key}, count_max_);
    for (auto& each : page.keys) each.erase(0, kind.size());
    set_keys(page.keys);
    if (page.next) reply_.setCursor(data_of(join_cursor(page.next->slot, page.next->key)));
  }

  void fail(OperatorRequest::Fail::Reader order) {
    if (owner_.is_multi_writer)
      throw rejected{"`entities fail` needs leader-follower replication, but " + owner_.name() +
                     " has several writers, and so has neither flows nor open requests"};
    view_.use_reserve();
    const auto key = text_of(order.getKey());
    const bool has_failed = dispatcher_.fail_entity(order.getEntity().cStr(), key,
                                                    order.getReason().cStr(), order.getAbandons());
    if (!has_failed)
      throw rejected{
          fmt::format("nothing to fail: {} {} has neither an unfinished flow nor an open request",
                      order.getEntity().cStr(), quote_key(key))};
    dispatcher_.finish();
  }

  // -- Searching

  /// Returns the next names of `part` after `after`. `owners` restricts the result to the entities
  /// whose owner_name() starts with it. It has no effect on dead letters and messages, whose names
  /// do not contain an entity. Of the summaries, only those of unfinished flows are returned.
  std::vector<std::string> next_names(section part, const std::string& owners,
                                      const std::string& after) const {
    // Three sections are stored by hash, so only the index can list them in order.
    if (part == section::summary)
      return with_index([&](const partition_work& work) {
        return work.flows.owners(owners, after, searched_names_max);
      });
    if (part == section::dead) return next_dead_letters(after);
    if (part == section::message) return next_messages(after);
    return records_.names(part, owners, after, searched_names_max);
  }

  std::vector<std::string> next_dead_letters(const std::string& after) const {
    std::vector<std::string> names;
    with_index([&](const partition_work& work) {
      for (auto id = work.dead_letters.upper_bound(after);
           id != work.dead_letters.end() && names.size() < searched_names_max; ++id)
        names.push_back(*id);
    });
    return names;
  }

  /// A message's name is `CHANNEL/NUMBER`, so the names follow from the ends of each channel.
  std::vector<std::string> next_messages(const std::string& after) const {
    const auto slash = after.rfind('/');
    const auto last_channel = after.substr(0, slash);
    const auto channels = with_index([&](const partition_work& work) {
      std::vector<std::string> rest;
      for (auto each = work.channels.lower_bound(last_channel); each != work.channels.end(); ++each)
        rest.push_back(each->first);
      return rest;
    });

    std::vector<std::string> names;
    for (const auto& channel : channels) {
      // Start behind the erased messages, and behind those that the search has already seen.
      auto number = stored_position(records_.get(section::head, channel))->getNumber();
      if (channel == last_channel)
        number = std::max<std::uint64_t>(
            number, std::strtoull(after.c_str() + slash + 1, nullptr, /*base=*/10));
      const auto last = stored_position(records_.get(section::tail, channel))->getNumber();
      while (number < last && names.size() < searched_names_max) {
        ++number;
        names.push_back(message_name(channel, number));
      }
      if (names.size() == searched_names_max) break;
    }
    return names;
  }

  /// Returns true if the request must end, so that it does not hold up the partition.
  bool has_reached_limit() const {
    return examined_ > examined_records_max || examined_bytes_ > examined_bytes_max ||
           results_ == count_max_ || dispatcher_.is_batch_full();
  }

  /// Calls `visit(part, name, Record::Reader)` for each record in `part` after the name `after`.
  /// `visit` returns true if the record is a result. Advances `after` to the last visited name.
  /// Returns false if a limit has stopped the search.
  template <class Record = StoredMessage, class Visit>
  bool search(section part, const std::string& owners, std::string& after, const Visit& visit) {
    for (auto names = next_names(part, owners, after); !names.empty();
         names = next_names(part, owners, after))
      for (auto& name : names) {
        ++examined_;
        if (has_reached_limit()) return false;

        // A record of the section `sent` only refers to its effect.
        const stored_record<Record> work{part == section::sent
                                             ? records_.get(section::effect, effect_of_sent(name))
                                             : records_.get(part, name)};
        if (work.exists()) {
          examined_bytes_ += work.bytes().size();
          if (visit(part, name, *work)) ++results_;
        }
        after = std::move(name);
      }
    return true;
  }

  bool awaits_turn(std::string_view effect) const {
    return owner_.index.with(records_.records().partition().index, [&](const partition_work& work) {
      const auto queue = work.effects.find(effect_destination(effect));
      return queue != work.effects.end() && queue->second.awaits_turn(effect);
    });
  }

  /// Adds `work` to the results, with the reason why it waits. Returns true, for search().
  bool add_work(section part, const std::string& name, StoredMessage::Reader work) {
    // Only the receiver's service knows whether it could handle the work.
    const bool needs_handler =
        part == section::timer || part == section::message || part == section::aside;
    const bool may_wait = needs_handler && work.getReceiver().getService().cStr() == owner_.name();
    std::string reason = may_wait ? dispatcher_.reason_to_wait(work).value_or("") : "";
    if (part == section::aside)
      reason = "set aside: " + (reason.empty() ? "follows the entity's earlier messages" : reason);
    if (part == section::sent && awaits_turn(effect_of_sent(name)))
      reason = "follows the entity's earlier sends";

    // Leave out the large parts, so that a page of results stays small.
    auto shown = edited_copy(work, [](auto copy) {
      if (copy.getBody().size() > shown_body_bytes_max) copy.disownBody();
      if (copy.getAnswer().isReply()) copy.getAnswer().initReply(0);
    });
    found_.push_back({.record = std::move(shown),
                      .dead_letter = part == section::dead ? name : "",
                      .waits_for = std::move(reason)});
    return true;
  }

  /// Adds the key of one entity that `work` has held up for too long. Returns true for a new key.
  bool add_stuck_keys(message::WorkFilter::Stuck::Reader filter, section part,
                      StoredMessage::Reader work) {
    // A timer is old only if it is overdue.
    const auto since_ms = part == section::timer ? work.getDueMillis() : work.getCreatedMillis();
    if (view_.now_ms() - since_ms < filter.getAgeMillis()) return false;

    for (const auto party : {work.getSender(), work.getReceiver()}) {
      const auto key = text_of(party.getKey());
      const bool is_selected = is_of_type(party, filter.getEntities()) &&
                               key.starts_with(text_of(filter.getEntities().getKey()));
      if (!is_selected) continue;
      const bool is_new = found_keys_.emplace(key).second;
      if (is_new) return true;
    }
    return false;
  }

  /// Adds the keys of the unfinished flows of `entities` for which `selects(flow)` is true.
  template <class Predicate>
  void search_flows(message::EntityAddress::Reader entities, std::string after, Predicate selects) {
    const auto type = std::string{entities.getName().cStr()} + '\0';
    const auto visit = [&](section, const std::string& owner,
                           message::EntitySummary::Reader summary) {
      if (!is_unfinished(summary.getFlow()) || !selects(summary.getFlow())) return false;
      // The key stands between the type and a final zero byte.
      return found_keys_.insert(owner.substr(type.size(), owner.size() - type.size() - 1)).second;
    };
    if (entities.getService().cStr() != owner_.name()) return;

    // In a cursor, the flows count as the section after the last of work_sections.
    const bool is_complete = search<message::EntitySummary>(
        section::summary, type + std::string{text_of(entities.getKey())}, after, visit);
    if (!is_complete) reply_.setCursor(data_of(join_cursor(work_sections.size(), after)));
  }

  void find_flows(OperatorRequest::Reader request) {
    const auto filter = request.getFindWork().getFlows();
    search_flows(filter.getEntities(), split_cursor(request.getCursor()).second,
                 [&](message::Flow::Reader flow) { return is_selected_flow(filter, flow); });
    set_keys(found_keys_);
  }

  /// Lists the work that a rule would select, or the entities whose work is stuck.
  void find_work(OperatorRequest::Reader request) {
    const auto filter = request.getFindWork();
    const auto visit = [&](section part, const std::string& name, StoredMessage::Reader work) {
      if (filter.isStuck()) return add_stuck_keys(filter.getStuck(), part, work);
      return part != section::dead && matches(filter.getRule(), work) && add_work(part, name, work);
    };
    const std::string receiver = filter.isStuck() ? filter.getStuck().getEntities().getName()
                                                  : filter.getRule().getReceiver();
    const auto key = text_of(filter.isStuck() ? filter.getStuck().getEntities().getKey()
                                              : filter.getRule().getKey());

    // Search the sections in turn. The cursor holds the section's index and the last name.
    auto [index, after] = split_cursor(request.getCursor());
    for (; index < work_sections.size(); ++index, after.clear()) {
      const auto part = work_sections[index].first;
      // The notes of awaited answers are no work of their own, so no rule selects them.
      if (part == section::awaited && !filter.isStuck()) continue;
      // The names in `sent` start with the effect's sender. A rule names the receiving effect, and
      // so cannot narrow that search.
      const bool has_owner = filter.isStuck() || part != section::sent;
      const auto owners = has_owner ? (receiver + '\0').append(key) : "";
      const bool is_complete = search(part, owners, after, visit);
      if (!is_complete) {
        reply_.setCursor(data_of(join_cursor(index, after)));
        break;
      }
    }

    // A flow that waits for a request has no pending work, but can be stuck too.
    if (filter.isStuck() && index == work_sections.size())
      search_flows(filter.getStuck().getEntities(), after, [&](message::Flow::Reader flow) {
        return view_.now_ms() - flow.getSinceMillis() >= filter.getStuck().getAgeMillis();
      });
    set_keys(found_keys_);
    set_work();
  }

  /// Ends the backoff of the selected effects, and lists them.
  void retry(OperatorRequest::Reader request) {
    const auto visit = [&](section part, const std::string& name, StoredMessage::Reader work) {
      const auto effect = effect_of_sent(name);
      if (!matches(request.getRetry(), work)) return false;
      const bool has_waited = dispatcher_.effects().bring_forward(effect);
      if (!has_waited) return false;
      return add_work(part, name, *stored_message{records_.get(section::effect, effect)});
    };
    auto after = split_cursor(request.getCursor()).second;
    if (!search(section::sent, "", after, visit))
      reply_.setCursor(data_of(join_cursor(/*number=*/0, after)));
    set_work();

    // The attempts will free the space of their effects.
    if (records_.written_bytes() > 0)
      view_.use_reserve();
    else
      view_.read_only();
  }

  // -- One entity

  /// Replies with all that this partition knows about `entity`. Its *home* is the partition that
  /// stores it.
  void inspect(message::EntityAddress::Reader entity) {
    const auto key = text_of(entity.getKey());
    const auto owner = owner_name(entity.getName().cStr(), key);
    const bool is_home = entity.getService().cStr() == owner_.name() &&
                         owner_.partition_of_entity(entity.getName().cStr(), key) == partition_;
    std::vector<std::string> awaited;
    const auto visit = [&](section part, const std::string& name, StoredMessage::Reader work) {
      if (part == section::awaited) {
        awaited.push_back(edited_copy(work, [](auto) {}));
        return true;
      }
      const auto is_entity = [&](auto party) {
        return is_of_type(party, entity) && text_of(party.getKey()) == key;
      };
      return (is_entity(work.getSender()) || is_entity(work.getReceiver())) &&
             add_work(part, name, work);
    };

    // Each list has limits of its own. A partition other than the entity's home can have only
    // messages and dead letters that concern it.
    std::vector<capnp::Text::Reader> truncated_lists;
    count_max_ = inspected_items_max;
    for (const auto& [part, noun] : work_sections) {
      if (!is_home && part != section::dead && part != section::message) continue;
      std::string after;
      examined_ = 0;
      examined_bytes_ = 0;
      results_ = 0;
      if (!search(part, owner, after, visit)) truncated_lists.emplace_back(noun);
    }
    reply_.setCutLists(kj::arrayPtr(truncated_lists.data(), truncated_lists.size()));
    set_work();

    // Only the home partition has the entity itself.
    if (!is_home) return;
    auto notes = reply_.initAwaited(static_cast<unsigned>(awaited.size()));
    for (unsigned i = 0; i < notes.size(); ++i) notes.set(i, data_of(awaited[i]));
    if (const auto state = view_.get(stored_entity_key(entity.getName().cStr(), key)))
      reply_.setState(data_of(*state));
    const stored_record<message::EntitySummary> summary{records_.get(section::summary, owner)};
    reply_.setSummary(*summary);
    add_first_rows(*summary);
  }

  void add_first_rows(message::EntitySummary::Reader summary) {
    std::vector<std::pair<std::uint64_t, std::string>> rows;
    for (const auto table : summary.getTables())
      for (auto& name :
           records_.names(section::row, sortable_hex(table.getId()), "", inspected_rows_max))
        rows.emplace_back(table.getId(), std::move(name));

    auto each = rows.begin();
    for (auto out : reply_.initRows(static_cast<unsigned>(rows.size()))) {
      const auto& [table, name] = *each;
      ++each;
      out.setTable(table);
      out.setKey(data_of(std::string_view{name}.substr(sortable_hex(table).size())));
      if (const auto value = records_.get(section::row, name);
          value->size() <= shown_body_bytes_max)
        out.setValue(data_of(*value));
    }
  }

  // -- Writing the reply

  template <class Keys>
  void set_keys(const Keys& keys) {
    auto list = reply_.initKeys(static_cast<unsigned>(keys.size()));
    auto key = keys.begin();
    for (unsigned i = 0; i < list.size(); ++i, ++key) list.set(i, data_of(*key));
  }

  void set_work() {
    auto each = found_.begin();
    for (auto out : reply_.initWork(static_cast<unsigned>(found_.size()))) {
      out.setRecord(data_of(each->record));
      if (!each->dead_letter.empty()) out.setDeadLetter(each->dead_letter);
      if (!each->waits_for.empty()) out.setWaitsFor(each->waits_for);
      ++each;
    }
  }

  const hosted_service& owner_;
  record_view& view_;
  std::uint32_t partition_;
  OperatorReply::Builder reply_;
  node_environment environment_;
  dispatcher dispatcher_;
  outbox& records_;
  std::size_t count_max_ = 0;  ///< The limit for `results_`.
  // The progress of search(), which has_reached_limit() checks.
  std::size_t examined_ = 0;
  std::size_t examined_bytes_ = 0;
  std::size_t results_ = 0;
  std::vector<found_work> found_;
  std::set<std::string> found_keys_;
};

}  // namespace

void execute_operator_request(const entity_host& host, const hosted_service& owner,
                              record_view& view, OperatorRequest::Reader request,
                              OperatorReply::Builder reply) {
  operator_operation{host, owner, view, reply}.execute(request);
}

}  // namespace understudy::entities
