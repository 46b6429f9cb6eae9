// The hub's data forms a tree: a watched_record has one repeated_read for each distinct Invoke, and
// each read has one watcher_entry for each watcher. A read_group queues reads across records.
//
// A change reaches the watchers as follows:
// 1. on_changed() marks the record, and schedule() queues its dirty reads.
// 2. grant_turns() lets a group start a batch of reads when the hub's rate limit allows.
// 3. start_read() submits each read, and on_read() receives its result.
// 4. publish() offers the result to each watcher that does not have it yet, judged by a *digest*.
//
// Three pauses limit the load: one for each read, one for each record, and a *rest* for each group.
#include "actors/entity/delivery/watch_hub.hpp"

#include "actors/client/gateway_client.hpp"
#include "actors/client/subscription.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/delivery/watch_pacer.hpp"
#include "actors/entity/partition_by_scope.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/service/hidden_keys.hpp"

#include <caf/actor_system.hpp>
#include <capnp/dynamic.h>

#include <algorithm>
#include <deque>
#include <map>
#include <tuple>

namespace understudy::entities {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t group_batch_max = 32;
constexpr unsigned ticks_per_keep_alive = 5;
/// The values of Invoke.pageBytesMax for the second and the last attempt at a page. A byte of text
/// or data takes up to six bytes of JSON, so a small page fits into an event even if it ends with a
/// row of 1 MiB.
constexpr std::uint32_t small_page_bytes = event_data_bytes_max / 6 - (1u << 20);
constexpr std::uint32_t single_row_page_bytes = 1;
/// The value of Invoke.pageBytesMax for the first attempt.
constexpr std::uint32_t normal_page_bytes = 0;
/// The digest of every stale value, so that a watcher is told only once that it is stale.
constexpr std::uint64_t stale_value_digest = 0;

enum class read_kind {
  state,       ///< Reads the entity's state.
  query,       ///< Runs a read-only handler.
  stream,      ///< A query with a cursor, whose watchers move from page to page.
  late_reply,  ///< Waits for the reply to a request that the entity keeps open.
};

struct watcher_entry {
  std::shared_ptr<subscription> target;
  /// The first read whose result this watcher may receive. An earlier read may have missed a write
  /// that was acknowledged before the watch started.
  std::uint64_t first_read = 0;
  std::optional<std::uint64_t> digest = {};  ///< Identifies the last value that the watcher took.

  /// Returns true from a refused offer until resume_watch.
  bool is_blocked() const { return target->on_resume != nullptr; }
};

/// The life of a repeated_read. A read is *dirty* if it must run again.
class read_state {
 public:
  /// Notes a change, or a new watcher.
  void mark_dirty() {
    if (phase_ == phase::idle) phase_ = phase::waiting;
    if (phase_ == phase::running) phase_ = phase::running_dirty;
  }
  void queue() { move(phase::waiting, phase::queued); }
  void start() { move(phase::queued, phase::running); }
  /// Ends the pause after the result.
  void end() {
    if (phase_ == phase::running_dirty)
      phase_ = phase::waiting;
    else
      move(phase::running, phase::idle);
  }

  bool is_waiting() const { return phase_ == phase::waiting; }
  /// Returns true while a queue or a callback refers to the read, which must not be erased then.
  bool is_busy() const { return phase_ != phase::idle && phase_ != phase::waiting; }

 private:
  enum class phase {
    idle,
    waiting,  ///< For its record's pause, or for a watcher that is ready.
    queued,
    running,  ///< Includes the pause after the result.
    running_dirty
  };
  void move(phase from, phase to) {
    ensure(phase_ == from, static_cast<int>(phase_));
    phase_ = to;
  }

  phase phase_ = phase::idle;
};

struct watched_record;

/// One Invoke and its watchers.
struct repeated_read {
  watched_record* record = nullptr;
  std::string_view canonical;  ///< The canonical form of the Invoke, from the key of this read.
  bool is_from_program = false;
  read_kind kind = read_kind::state;
  const detail::handler_info* handler = nullptr;  ///< Set for a query and a stream.
  std::vector<watcher_entry> watchers = {};
  sender_id sender = sender_id::program;  ///< The watcher for whom the latest read has run.
  std::uint32_t end_user = 0;             ///< Of that watcher.
  std::uint64_t reads_started = 0;
  std::uint64_t reads_finished = 0;
  std::uint64_t local_reads = 0;  ///< The value of local_read_count() when the latest read started.
  bool is_remote = false;         ///< True if another node has served the latest read.
  bool is_stale = false;          ///< True from a failure until the next result.
  read_state state = {};

  message::Invoke::Reader invoke() const {
    return capnp::readMessageUnchecked<message::Invoke>(as_words(canonical).begin());
  }
  /// Returns true if `entry` is ready for the latest result, which has `digest`, and lacks it.
  bool is_due(const watcher_entry& entry, std::uint64_t digest) const {
    return !entry.is_blocked() && entry.digest != digest && entry.first_read <= reads_finished;
  }
  bool has_ready_watcher() const {
    return !std::ranges::all_of(watchers, &watcher_entry::is_blocked);
  }
};

/// The reads that depend on the records with one key hash.
struct watched_record {
  const hosted_service* owner = nullptr;
  std::uint32_t partition = 0;
  /// By the canonical Invoke and subscription::is_from_program. The program and a visitor may send
  /// the same Invoke, but only the visitor must pass allow().
  std::map<std::pair<std::string, bool>, repeated_read> reads = {};
  time_point paused_until = {};
  bool is_changed = false;  ///< True if all reads are dirty.
  timer pass_timer = {};    ///< For the next pass over the reads.

  std::uint64_t local_read_count() const {
    return owner->index.with(partition, [](auto& work) { return work.read_count; });
  }
};

/// The reads of one user, request type and partition. They start in batches, one batch at a time.
struct read_group {
  bool is_limited = true;  ///< False if the group is exempt from the hub's rate limit.
  std::deque<repeated_read*> queue = {};
  std::size_t running = 0;
  time_point started_at = {};
  duration previous_time = {};  ///< The time that the previous batch took.
  duration rest = {};           ///< The rest that the results of the running batch have earned.
  /// True while the group waits for its turn, runs a batch or rests.
  bool is_busy = false;
};

/// Returns true if `schema` has a Text field `cursor` outside any union.
bool has_cursor_field(capnp::StructSchema schema) {
  KJ_IF_MAYBE (field, schema.findFieldByName("cursor"))
    return field->getType().isText() &&
           field->getProto().getDiscriminantValue() == capnp::schema::Field::NO_DISCRIMINANT;
  return false;
}

std::string cursor_in(capnp::AnyPointer::Reader root, capnp::StructSchema schema) {
  const auto text = root.getAs<capnp::DynamicStruct>(schema).get("cursor").as<capnp::Text>();
  return {text.cStr(), text.size()};
}

void set_cursor(message::Invoke::Builder invoke, const detail::handler_info& handler,
                const std::string& cursor) {
  invoke.getBody()
      .getAs<capnp::DynamicStruct>(handler.request)
      .set("cursor", capnp::Text::Reader{cursor.c_str(), cursor.size()});
}

/// Returns the hash by which entities_changed names the record that `invoke` reads.
std::uint64_t hash_of_read(message::Invoke::Reader invoke, std::uint32_t partition) {
  const std::string_view entity = invoke.getEntity().cStr();
  const auto key = text_of(invoke.getKey());
  if (!invoke.hasResume()) return key_hash(stored_entity_key(entity, key));
  const auto name = owner_name(entity, key) + invoke.getResume().cStr();
  return key_hash(hidden_key{partition, section::reply, name}.stored());
}

/// Combines two hash functions, because a client can construct collisions of either function.
std::uint64_t digest_of_value(const watched_value& value) {
  const std::string_view content = value.cursor ? *value.cursor : value.bytes;
  return value.is_stale ? stale_value_digest
                        : key_hash(content) ^ std::hash<std::string_view>{}(content);
}

/// Returns the kind of the read `invoke`. `handler` is its query's handler, or null.
read_kind kind_of_read(message::Invoke::Reader invoke, const detail::handler_info* handler) {
  if (invoke.hasResume()) return read_kind::late_reply;
  if (handler == nullptr) return read_kind::state;
  const bool has_cursor = has_cursor_field(handler->request) && has_cursor_field(handler->reply);
  return has_cursor ? read_kind::stream : read_kind::query;
}

/// Returns true if the query or allow() has failed, so that repeating the read would not help.
bool ends_watch(const repeated_read& read, const call_outcome& result) {
  if (read.kind == read_kind::late_reply) return false;
  if (read.kind == read_kind::state) {
    // During a rollout, only the replica's version of the program may have allow().
    const bool has_allow =
        read.record->owner->find(read.invoke().getEntity().cStr())->read_check.has_value();
    if (!has_allow) return result.reason == message::Reason::FORBIDDEN;
  }
  return is_handler_rejection(result.reason) || is_handler_bug(result.reason) ||
         result.reason == message::Reason::MALFORMED;
}

/// Returns false for a failure that may concern only one read, such as an overload of its user or
/// an unknown field in its request. One client must not make the watches of others stale.
bool has_lost_contact(const call_outcome& result) {
  using message::Reason;
  return result.reason == Reason::NO_LEADER || result.reason == Reason::UNREACHABLE ||
         result.reason == Reason::TIMED_OUT || result.reason == Reason::STOPPING;
}

class watch_hub final : public node_actor {
 public:
  using node_actor::node_actor;
  const char* name() const override { return "watch hub"; }

  caf::behavior make_behavior() override {
    inspect_backlog("watched records", [this] { return records_.size() + turns_.size(); });
    register_as(watch_hub_key());
    watchers_gauge_ =
        node().metrics->make_gauge("understudy_watchers", "Watchers of entities on this node");
    after(1s, [this] { tick(); });
    return serve({}, {[this](const start_watch& msg) { add_watcher(msg); },
                      [](const resume_watch& msg) { unblock(msg.watcher.lock()); },
                      [this](const entities_changed& msg) { on_changed(msg); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    records_.clear();
  }

 private:
  /// The service, the key hash and the partition.
  using record_id = std::tuple<std::string, std::uint64_t, std::uint32_t>;
  /// The service, the partition, the user and the request type.
  using group_id = std::tuple<std::string, std::uint32_t, std::string, std::uint64_t>;

  // -- Watchers

  void add_watcher(const start_watch& msg) {
    auto invoke = msg.invoke->getRoot<message::Invoke>();
    const auto asked = invoke.asReader();
    const auto* owner = node().entity_host->find_service(msg.service);
    const auto* handler =
        asked.hasResume() ? nullptr : owner->find(asked.getEntity().cStr())->find(asked.getType());
    const auto kind = kind_of_read(asked, handler);

    if (kind == read_kind::stream && owner->is_multi_writer) {
      msg.watcher->end({outcome_kind::rejected, message::Reason::MALFORMED,
                        handler->name() + " has a cursor, but " + msg.service +
                            " has several writers, so a stream could miss changes; watch a "
                            "query without a cursor, or use leader-follower replication"});
      return;
    }

    // Make an unset cursor equal to an empty cursor, so that both share one read.
    if (kind == read_kind::stream)
      set_cursor(invoke, *handler, cursor_in(asked.getBody(), handler->request));

    std::uint32_t partition = 0;
    try {
      const auto key = text_of(asked.getKey());
      const partition_by_scope running{node(), *owner, key, msg.watcher->sender};
      partition = owner->partition_of_entity(asked.getEntity().cStr(), key);
    } catch (const parked_error& parked) {
      msg.watcher->end({outcome_kind::rejected, parked.reason, parked.what()});
      return;
    }

    // Join the read of the other watchers with the same Invoke, if there are any.
    auto& record = records_
                       .try_emplace({msg.service, hash_of_read(asked, partition), partition},
                                    watched_record{.owner = owner, .partition = partition})
                       .first->second;
    owner->is_watched = true;
    auto& read = find_or_add(record, invoke, msg.watcher->is_from_program, kind, handler);

    // A read that is already running may be too old for this watcher, so ask for another.
    read.watchers.push_back({.target = msg.watcher, .first_read = read.reads_started + 1});
    watchers_gauge_.add(1);
    mark_dirty(read);
  }

  static repeated_read& find_or_add(watched_record& record, message::Invoke::Reader invoke,
                                    bool is_from_program, read_kind kind,
                                    const detail::handler_info* handler) {
    const auto words = capnp::canonicalize(invoke);
    std::string canonical{words.asChars().begin(), words.asChars().size()};
    const auto [found, is_new] = record.reads.try_emplace({std::move(canonical), is_from_program});
    if (is_new)
      found->second = {.record = &record,
                       .canonical = found->first.first,
                       .is_from_program = is_from_program,
                       .kind = kind,
                       .handler = handler};
    return found->second;
  }

  /// Handles resume_watch. Clearing `on_resume` marks the watcher as ready, and the call reads
  /// again.
  static void unblock(const std::shared_ptr<subscription>& watcher) {
    if (watcher && watcher->on_resume) std::exchange(watcher->on_resume, nullptr)();
  }

  template <class Predicate>
  static void remove_watchers(repeated_read& read, Predicate is_removed) {
    std::erase_if(read.watchers, [&](const watcher_entry& entry) {
      if (!is_removed(entry)) return false;
      entry.target->on_resume = nullptr;
      return true;
    });
  }

  // -- Scheduling

  void on_changed(const entities_changed& msg) {
    // Marks the service's records with `hash`, in any partition, or with `all_keys` all from `hash`
    // on.
    const auto mark_from = [&](std::uint64_t hash, bool all_keys) {
      for (auto each = records_.lower_bound({msg.service, hash, /*partition=*/0});
           each != records_.end() && std::get<0>(each->first) == msg.service &&
           (all_keys || std::get<1>(each->first) == hash);
           ++each) {
        each->second.is_changed = true;
        schedule(each->second);
      }
    };
    // No hashes mean that any record of the service may have changed.
    if (msg.key_hashes.empty()) mark_from(/*hash=*/0, /*all_keys=*/true);
    for (const auto hash : msg.key_hashes) mark_from(hash, /*all_keys=*/false);
  }

  void mark_dirty(repeated_read& read) {
    read.state.mark_dirty();
    if (read.state.is_waiting()) schedule(*read.record);
  }

  /// Queues the dirty reads of `record` once its pause is over. Reads that start together see the
  /// same state, so the watchers of a stream converge on one cursor.
  void schedule(watched_record& record) {
    if (record.pass_timer.is_running()) return;
    const auto pass = record.pass_timer.arm([this, &record] {
      // Notifications may have extended the pause meanwhile.
      if (record.paused_until > now()) return schedule(record);

      // A busy read stays dirty, and schedules the record again when it ends.
      drop_unwatched_reads(record);
      const bool is_changed = std::exchange(record.is_changed, false);
      for (auto& [canonical, read] : record.reads) {
        if (is_changed) read.state.mark_dirty();
        if (read.state.is_waiting() && read.has_ready_watcher()) queue_read(read);
      }
      record.paused_until = now() + watch_pacer::pause_after_pass(record.reads.size());
    });
    after_or_next(record.paused_until - now(), pass);
  }

  /// Runs `f` after `delay`, or after the current message if `delay` is not positive.
  template <class F>
  void after_or_next(duration delay, F f) {
    if (delay > 0s)
      after(delay, std::move(f));
    else
      defer(std::move(f));
  }

  static void drop_unwatched_reads(watched_record& record) {
    std::erase_if(record.reads, [](const auto& each) {
      return each.second.watchers.empty() && !each.second.state.is_busy();
    });
  }

  /// Appends `read` to its group, and asks for a turn unless the group is busy.
  void queue_read(repeated_read& read) {
    read.state.queue();
    if (!read.watchers.empty()) {
      read.sender = read.watchers.front().target->sender;
      read.end_user = read.watchers.front().target->end_user;
    }
    const auto invoke = read.invoke();
    auto& group = groups_[{read.record->owner->name(), read.record->partition,
                           invoke.getCaller().getUser().cStr(), invoke.getType()}];
    group.is_limited = read.kind != read_kind::late_reply;
    group.queue.push_back(&read);
    if (group.is_busy) return;
    group.is_busy = true;
    request_turn(group);
  }

  void request_turn(read_group& group) {
    if (!group.is_limited) {
      defer([this, &group] { start_batch(group); });
      return;
    }

    // If others are waiting, a call of grant_turns() is already scheduled.
    turns_.push_back(&group);
    if (turns_.size() == 1) defer([this] { grant_turns(); });
  }

  /// Starts the batches of the waiting groups as fast as the rate limit allows.
  void grant_turns() {
    for (; !turns_.empty(); turns_.pop_front()) {
      if (const auto excess = pacer_.delay(now()); excess > 0s) {
        after(excess + 2ms, [this] { grant_turns(); });
        return;
      }
      start_batch(*turns_.front());
      pacer_.charge_reads(turns_.front()->running, now());
    }
  }

  void start_batch(read_group& group) {
    group.started_at = now();
    for (; !group.queue.empty() && group.running < group_batch_max; group.queue.pop_front()) {
      ++group.running;
      start_read(group, *group.queue.front());
    }
  }

  /// Lets the group rest before its next batch. After queries, the rest includes the duration of a
  /// batch. The shorter of the last two counts, so that one batch that a failover has delayed
  /// causes no long rest.
  void finish_batch(read_group& group, bool has_run_handlers) {
    const duration taken = now() - group.started_at;
    const auto usual = std::min(taken, group.previous_time);
    const auto rest = group.rest + (has_run_handlers ? usual : 0s);
    group.previous_time = taken;
    group.rest = {};

    after_or_next(rest, [this, &group] {
      group.is_busy = !group.queue.empty();
      if (group.is_busy) request_turn(group);
    });
  }

  // -- Reading

  void start_read(read_group& group, repeated_read& read) {
    const auto& owner = *read.record->owner;
    read.state.start();
    ++read.reads_started;
    read.local_reads = read.record->local_read_count();

    // A read index makes the read linearizable, although the local replica serves it.
    submit_options options{.read_only = true};
    if (!owner.is_multi_writer)
      options.reads.mode = read_policy::kind::bounded;  // With a staleness of 0.
    auto invoke = std::make_shared<capnp::MallocMessageBuilder>(
        static_cast<unsigned>(read.canonical.size() / sizeof(capnp::word)));
    invoke->setRoot(read.invoke());

    // The replica's scheduler charges a query to its user, like the user's other requests.
    request_source flow{.sender = read.sender, .is_from_program = read.is_from_program};
    if (read.handler != nullptr)
      flow.holder = {share_id::user_of(read.invoke().getCaller().getUser().cStr()), read.end_user};
    const auto callback = [this, &group, &read](call_outcome result) {
      on_read(group, read, std::move(result));
      --group.running;
      if (group.running == 0) finish_batch(group, read.handler != nullptr);
    };
    gateways_.submit(owner.name(), {capnp::typeId<message::Invoke>(), std::move(invoke), callback,
                                    options, std::nullopt, flow});
  }

  /// Handles the result of `read`, and decides when the read may run again.
  void on_read(read_group& group, repeated_read& read, call_outcome result) {
    auto& record = *read.record;
    ++read.reads_finished;

    // The hub guesses that a read was local if the local replica's count of reads has risen. But
    // other watches raise that count too. If the local replica has only just begun to serve, this
    // result may be a peer's older state that looks local. With several writers, the first read
    // after a remote or failed one is therefore repeated.
    const bool needs_confirmation =
        record.owner->is_multi_writer && (read.is_remote || read.is_stale);

    // Tell the watchers.
    const bool is_done = result.kind == outcome_kind::done;
    const auto value = std::make_shared<watched_value>(
        watched_value{.bytes = std::move(result.reply), .index = result.index});
    const auto notified = is_done ? publish(read, value) : on_failure(read, result);
    const watch_pacer::read_work work{
        notified, std::max(value->bytes.size(), value->events[0].size() + value->events[1].size())};

    // If another node has served the read, the local commit hook may never report a change.
    read.is_remote = record.local_read_count() == read.local_reads;
    const bool is_polling = !is_done || read.is_remote || needs_confirmation;
    if (is_polling) read.state.mark_dirty();

    // Pay for the work.
    if (group.is_limited)
      pacer_.charge_result(work, now());
    else if (is_polling)
      group.rest += watch_pacer::rest_for_poll();
    if (read.handler != nullptr) group.rest += watch_pacer::rest_for_query(work);
    record.paused_until =
        std::max(record.paused_until, now()) + watch_pacer::pause_after_result(work);

    // The read stays busy during its pause, so that no change starts it earlier.
    duration pause = !is_done || read.is_remote ? watch_pacer::pause_of_poll(!is_done) : 0ms;
    if (read.kind != read_kind::stream)
      pause = std::max(pause, watch_pacer::pause_for_encoding(work));
    after_or_next(pause, [this, &read] {
      read.state.end();
      if (read.state.is_waiting()) schedule(*read.record);
    });
  }

  // -- Notifying. These functions return the number of notified watchers.

  std::size_t publish(repeated_read& read, const std::shared_ptr<watched_value>& value) {
    read.is_stale = false;
    const stored_record<capnp::AnyPointer> root{value->bytes};
    // An entity without a state is offered as empty bytes.
    if (read.kind == read_kind::state && root->isNull()) value->bytes.clear();
    if (read.kind != read_kind::stream) return offer_to_all(read, value);

    // A handler that has found no rows may leave the cursor empty, which would restart the stream.
    const auto asked = cursor_in(read.invoke().getBody(), read.handler->request);
    value->cursor = cursor_in(*root, read.handler->reply);
    if (value->cursor->empty()) value->cursor = asked;
    const auto digest = digest_of_value(*value);

    // A watcher for which the page is too large reads the same position with a smaller page.
    const auto page_bytes = read.invoke().getPageBytesMax();
    if (page_bytes != single_row_page_bytes)
      move_watchers(read, asked,
                    page_bytes == normal_page_bytes ? small_page_bytes : single_row_page_bytes,
                    [&](const watcher_entry& entry) {
                      return read.is_due(entry, digest) && entry.target->needs_smaller_page(*value);
                    });

    // Those who have taken the page go on to its cursor. At the end of the stream, they return to
    // pages of the normal size.
    const auto notified = offer_to_all(read, value);
    const bool is_at_end = *value->cursor == asked;
    if (!is_at_end || page_bytes != normal_page_bytes)
      move_watchers(read, *value->cursor, is_at_end ? normal_page_bytes : page_bytes,
                    [&](const watcher_entry& entry) { return entry.digest == digest; });
    return notified;
  }

  /// Offers `value` to the watchers that are ready and lack it.
  std::size_t offer_to_all(repeated_read& read, const std::shared_ptr<const watched_value>& value) {
    const auto digest = digest_of_value(*value);
    std::size_t notified = 0;
    for (auto& each : read.watchers) {
      if (!read.is_due(each, digest)) continue;
      if (each.target->offer(value)) {
        each.digest = digest;
        ++notified;
      } else {
        // Keep no result for a slow watcher, but read again when it is ready.
        each.target->on_resume = [this, &read] { mark_dirty(read); };
      }
    }
    return notified;
  }

  /// Moves the selected watchers of a stream to the read with `cursor` and `page_bytes`, which must
  /// be another read.
  template <class Predicate>
  void move_watchers(repeated_read& read, const std::string& cursor, std::uint32_t page_bytes,
                     Predicate is_selected) {
    if (std::ranges::none_of(read.watchers, is_selected)) return;
    capnp::MallocMessageBuilder copy{/*firstSegmentWords=*/64};
    copy.setRoot(read.invoke());
    auto invoke = copy.getRoot<message::Invoke>();
    set_cursor(invoke, *read.handler, cursor);
    invoke.setPageBytesMax(page_bytes);
    auto& next =
        find_or_add(*read.record, invoke.asReader(), read.is_from_program, read.kind, read.handler);
    remove_watchers(read, [&](const watcher_entry& entry) {
      if (!is_selected(entry)) return false;
      // A watcher that has not taken any value yet still needs a read that starts after it.
      const auto first_read = entry.digest ? 0 : next.reads_started + 1;
      next.watchers.push_back(
          {.target = entry.target, .first_read = first_read, .digest = entry.digest});
      return true;
    });
    mark_dirty(next);
  }

  /// Ends the watches of a read that cannot succeed. After any other failure, tells the watchers
  /// that their value is stale.
  std::size_t on_failure(repeated_read& failed, const call_outcome& result) {
    if (ends_watch(failed, result)) {
      remove_watchers(failed, [&](const watcher_entry& entry) {
        // A watcher that has joined during this read gets a read of its own.
        if (entry.first_read > failed.reads_finished) return false;
        // A query may be parked for one caller only, because that caller has crashed nodes. The
        // other watchers stay.
        if (result.reason == message::Reason::PARKED && entry.target->sender != failed.sender)
          return false;
        entry.target->end(result);
        return true;
      });
      return 0;
    }

    const auto stale = std::make_shared<const watched_value>(watched_value{.is_stale = true});
    const bool was_stale = std::exchange(failed.is_stale, true);
    if (was_stale || !has_lost_contact(result)) return offer_to_all(failed, stale);

    // The partition has just become unreachable. Its other reads would not notice by themselves,
    // because no change triggers them.
    for (auto& [id, record] : records_) {
      if (record.owner != failed.record->owner || record.partition != failed.record->partition)
        continue;
      for (auto& [canonical, read] : record.reads) {
        read.is_stale = true;
        offer_to_all(read, stale);
        mark_dirty(read);
      }
    }
    return 0;
  }

  // -- Once per second

  /// Drops closed watchers, and checks the contact with each watched partition.
  void tick() {
    ++tick_count_;
    const bool sends_keep_alive = tick_count_ % ticks_per_keep_alive == 0;
    for (const auto& owner : node().entity_host->services()) owner.is_watched = false;

    // For each partition, whether its first read is served by another node.
    std::map<std::pair<std::string, std::uint32_t>, bool> probed;
    std::size_t count = 0;
    for (auto& [id, record] : records_) {
      for (auto& [canonical, read] : record.reads) {
        remove_watchers(read, [](const watcher_entry& entry) { return entry.target->is_closed(); });
        count += read.watchers.size();
        if (sends_keep_alive)
          for (const auto& entry : read.watchers) entry.target->keep_alive();

        // One read probes each partition. If another node serves it, the commit hook may report no
        // changes, so all reads of the partition are repeated.
        if (!read.has_ready_watcher()) continue;
        const auto [first, is_first] =
            probed.try_emplace({record.owner->name(), record.partition}, read.is_remote);
        if (is_first || first->second) mark_dirty(read);
      }
      drop_unwatched_reads(record);
      if (!record.reads.empty()) record.owner->is_watched = true;
    }

    // A scheduled record keeps its pause, and callbacks refer to a busy group, so these stay.
    std::erase_if(records_, [](const auto& each) {
      return each.second.reads.empty() && !each.second.pass_timer.is_running();
    });
    std::erase_if(groups_, [](const auto& each) { return !each.second.is_busy; });
    watchers_gauge_.set(static_cast<double>(count));
    after(1s, [this] { tick(); });
  }

  gateway_client gateways_{*this};
  std::map<record_id, watched_record> records_;
  std::map<group_id, read_group> groups_;
  std::deque<read_group*> turns_;  ///< The groups that wait for the rate limit.
  watch_pacer pacer_;
  std::uint64_t tick_count_ = 0;
  metrics::gauge watchers_gauge_;
};

}  // namespace

caf::actor spawn_watch_hub(caf::actor_system& system, const node_ptr& node) {
  return system.spawn<watch_hub>(node);
}

}  // namespace understudy::entities
