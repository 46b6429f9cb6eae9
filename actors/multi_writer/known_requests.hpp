#pragma once
/// Which requests have been executed, by whichever replica, and how they were answered: so that one
/// that comes again, to another replica perhaps, is answered and not executed.
///
/// Learns them from the entries that are applied here (notes.hpp). What made no entry, a refusal
/// say, is known only where it was decided. Keeps an answer until its client has it. Bounded in
/// sessions and bytes: the session used longest ago is forgotten first.
/// Invariant: what was executed and forgotten has a stamp of forgotten_until() or less, and each
/// request is born before its entry is stamped. So a request that is not known here was not
/// executed, if it was born later. Of others nobody can say, and they are refused.
/// Requests that their clients gave a name are known by it as well: the newest names_max, or fewer
/// if their answers have more than names_bytes_max. Pure: no actor, no clock.

#include "actors/multi_writer/notes.hpp"
#include "actors/replica/reply_cache.hpp"
#include "actors/replica/by_sequence.hpp"

#include <algorithm>
#include <cstddef>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

namespace us::multi_writer {

class known_requests {
 public:
  struct bounds {
    std::size_t sessions_max = 16'384;
    std::size_t bytes_max = 64u << 20;  ///< of answers
    std::size_t names_max = 65'536;
    std::size_t names_bytes_max = 8u << 20;
  };
  using cached_reply = reply_cache::cached_reply;
  struct outcome {
    std::shared_ptr<const cached_reply> what;
    crdt::dot by = {};   ///< the entry that it made; none: nothing was changed
    std::uint64_t mark = 0;  ///< of a named one: tells it apart from others under its name
  };
  enum class standing : unsigned char {
    fresh,      ///< it was not executed
    known,      ///< see find()
    late,       ///< its client has its outcome: drop it
    forgotten,  ///< it may have been executed: refuse it
  };

  known_requests() = default;
  explicit known_requests(bounds limits) : limits_(limits) {}

  struct request_id {
    session_id session;
    request_sequence sequence;
  };
  /// An entry was applied here, which that request made. False: its answer was not noted.
  bool note(const crdt::entry& applied, const request_notes& of);
  /// What is not learnt from an entry. `now`: the newest stamp.
  void keep(session_id session, request_sequence sequence, outcome what, crdt::hlc_timestamp now);
  /// The client waits for no outcome below `first_open` any more.
  void advance(session_id session, request_sequence first_open);
  /// Entries up to that stamp may have been applied without being seen here.
  void forget_until(crdt::hlc_timestamp last) { forgotten_until_ = std::max(forgotten_until_, last); }

  standing look(session_id session, request_sequence sequence, crdt::hlc_timestamp born) const;
  /// nullopt unless known.
  std::optional<outcome> find(session_id session, request_sequence sequence) const;
  /// Null unless known.
  const outcome* find_named(std::uint64_t name) const;
  /// The first one of that session, from `from` on, that made an entry which is here; nullopt: none
  /// did.
  std::optional<request_sequence> executed_from(session_id session, request_sequence from) const;

  crdt::hlc_timestamp forgotten_until() const { return forgotten_until_; }
  std::size_t sessions() const { return sessions_.size(); }
  std::size_t bytes() const { return bytes_; }

 private:
  /// Requests in a row that were answered alike, and whose entries follow each other: the SETs of
  /// a batch are one run. A request without an entry is a run of its own.
  struct run {
    outcome first;
    std::uint64_t count = 1;
  };
  struct session {
    request_sequence first_open{1};
    crdt::hlc_timestamp latest;  ///< of all that was executed in it
    by_sequence<run> ended;  ///< by the first of each; that may be below first_open
    std::list<session_id>::iterator used;

    /// The first run that has this request or later ones.
    by_sequence<run>::iterator from(request_sequence sequence) const;
    /// The run that has it; null: none has.
    const std::pair<request_sequence, run>* with(request_sequence sequence) const;
  };

  static std::size_t cost(const outcome& of) {
    return 128 + of.what->text.size() + of.what->reply.size();
  }
  session& touch(session_id which, crdt::hlc_timestamp now);
  void advance(session& in, request_sequence first_open);
  bool extend(session& in, request_sequence sequence, const crdt::dot& by);
  void put(session& in, request_sequence sequence, outcome what);
  void put_named(std::uint64_t name, outcome what);
  void shrink();

  bounds limits_;
  std::unordered_map<session_id, session> sessions_;
  std::list<session_id> by_use_;        ///< the one used longest ago first
  std::shared_ptr<const cached_reply> last_;  ///< from an entry: the next one is often answered alike
  std::size_t bytes_ = 0;
  std::unordered_map<std::uint64_t, outcome> named_;
  std::deque<std::uint64_t> names_;  ///< the oldest first
  std::size_t names_bytes_ = 0;
  crdt::hlc_timestamp forgotten_until_;
};

}  // namespace us::multi_writer
