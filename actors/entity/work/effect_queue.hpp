#pragma once
/// The pending effects of one effect class in one partition, as part of the work index. No I/O.
///
/// First attempts and retries wait in separate lines, each ordered by the time at which its
/// attempts became due. One line would not do. If new effects went first, an overload would keep
/// the retries waiting until their deadlines. In a single FIFO queue, a new effect would wait for
/// a whole round of retries that hang. The relay shares its permits between the two lines.
///
/// A send to a plain actor whose last attempt has thrown is a *suspect*, and waits in a third line.
///
/// The order follows from the records, so a new leader continues with the same order. Only the
/// relay knows how long an effect must still wait, and takes the effect out of its line until then.
///
/// An effect with a sequence number runs in order. Of these, only each sender's oldest is in a
/// line. The others *await their turn*, which comes when the earlier records are erased.

#include "runtime/ports/clock.hpp"

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "messages/entity.capnp.h"

namespace understudy::entities {

enum class effect_line : unsigned char { first_attempts, retries, suspects };

class effect_queue {
 public:
  /// The rank of a retry whose delay this node has not timed, as after a failover. Such a retry is
  /// fetched first, because only a fetch tells the time of its partition, for rank_retries().
  static constexpr std::int64_t unranked = INT64_MIN;

  /// The effect at the front of a line.
  struct head {
    /// Orders the heads of the same line in different partitions, whose clocks may disagree. The
    /// lower rank became due earlier, as this node has seen it.
    std::int64_t rank;
    std::string name;
  };

  /// Adds the effect `name`, whose record `effect` has `bytes`, or follows a change of that record.
  /// `arrival` must increase with each call for any partition of the service.
  void put(std::string_view name, message::StoredMessage::Reader effect, std::size_t bytes,
           std::int64_t arrival);
  void erase(std::string_view name);

  // hold(), defer() and back_off() take an effect out of its line. They ignore an ended effect.

  /// The effect returns to its place at `until`.
  void hold(std::string_view name, time_point until);
  /// The effect joins the retries at `until`, which is `due_ms` by the partition's clock.
  void defer(std::string_view name, std::int64_t due_ms, time_point until);
  /// Like defer(), for the delay after the failed attempt `number`. That delay ends early once the
  /// record shows a later attempt or an operator's `pending retry`.
  void back_off(std::string_view name, std::uint32_t number, std::int64_t due_ms, time_point until);

  /// Ranks all `unranked` retries, given that the partition's clock reads `now_ms` at `now`. Takes
  /// time linear in size().
  void rank_retries(std::int64_t now_ms, time_point now);
  /// Returns the effects whose time has come to their lines.
  void wake(time_point now);
  /// Returns the time at which the next effect returns, or time_point::max().
  time_point next_wake() const;
  /// Returns nullopt if `line` is empty.
  std::optional<head> front(effect_line line) const;
  /// Records that the relay has started all the attempts for which it has permits.
  void note_permits_filled() { has_backlog_ = waiting_count() > 0; }

  /// Returns the number of first attempts that are in their line.
  std::size_t waiting_count() const { return lines_.front().size(); }
  /// Returns true if first attempts wait for a permit, and not merely for the relay's next pass.
  bool has_backlog() const { return has_backlog_ && waiting_count() > 0; }
  bool contains(std::string_view name) const { return items_.contains(name); }
  /// Returns true if the effect `name` waits for an earlier effect of its sender.
  bool awaits_turn(std::string_view name) const;
  /// Returns the effect whose turn comes when `name` is erased. Returns nullopt if there is none,
  /// or if that effect would not join the first attempts at once.
  std::optional<std::string> successor_of(std::string_view name) const;
  /// Returns true if any effect runs in order.
  bool has_ordered_effects() const { return !senders_.empty(); }
  std::size_t size() const { return items_.size(); }
  /// Returns the number of effects whose first attempt is waiting or running.
  std::size_t first_attempt_count() const { return first_attempt_count_; }
  /// Returns true if an effect has a committed failure.
  bool has_failures() const { return failed_count_ > 0; }
  std::uint64_t bytes() const { return bytes_; }
  /// Returns the creation time of the oldest effect. The queue must not be empty.
  std::int64_t oldest_ms() const { return items_.begin()->second.created_ms; }

 private:
  /// Orders names by the time of their send. Their numbers grow beyond the padding in the end.
  struct by_send_time {
    bool operator()(std::string_view a, std::string_view b) const {
      return std::pair{a.size(), a} < std::pair{b.size(), b};
    }
  };
  /// The names of the effects that run in order, by the owner_name() of their sender.
  using sender_map = std::map<std::string, std::set<std::string_view, by_send_time>>;

  struct item {
    std::int64_t created_ms;
    std::int64_t due_ms;  ///< The place in the line, by the partition's clock.
    std::int64_t rank;
    std::optional<time_point> returns_at = {};  ///< Set while the effect is out of its line.
    std::uint32_t bytes = 0;
    std::uint32_t failed_attempts = 0;  ///< As in the record, like `is_brought_forward`.
    std::uint32_t backoff_number = 0;   ///< The argument of the running back_off(), or 0.
    bool is_brought_forward = false;
    bool has_thrown = false;
    effect_line line = effect_line::first_attempts;  ///< Unless it `has_thrown`.
    bool awaits_turn = false;
    sender_map::value_type* sender = nullptr;  ///< Null unless the effect runs in order.

    std::size_t line_index() const {
      return static_cast<std::size_t>(has_thrown ? effect_line::suspects : line);
    }
  };

  /// Calls `edit(item&)` for the effect `name`, if it exists, and files the effect again.
  template <class Edit>
  void change(std::string_view name, Edit edit);
  void link(std::string_view name, const item& effect);
  void unlink(std::string_view name, const item& effect);
  /// `name` must point into `items_`.
  void add_to_sender(std::string_view name, message::EntityAddress::Reader from);
  void remove_from_sender(std::string_view name, sender_map::value_type& sender);

  /// The name of an effect's record ends with the time of its send. The sets point to these names.
  std::map<std::string, item, std::less<>> items_;
  std::array<std::set<std::pair<std::int64_t, std::string_view>>, 3> lines_;  ///< By effect_line.
  std::set<std::pair<time_point, std::string_view>> absent_;
  sender_map senders_;
  std::uint64_t bytes_ = 0;
  std::size_t first_attempt_count_ = 0;
  std::size_t failed_count_ = 0;
  bool has_backlog_ = false;
};

}  // namespace understudy::entities
