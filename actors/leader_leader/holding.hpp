#pragma once
/// Holds requests until this leader has what their clients have seen at another one, and reads with
/// a bound until it knows that it is not older.
///
/// Part of a seat's actor. So a client that moves reads its own writes, and never goes back. What
/// has waited almost as long as its client does is refused. Reads of a bound wait for one answer of
/// the others only: without one they are executed, and say that this leader may be too old.

#include "actors/multi_writer/exchange.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <utility>
#include <vector>

namespace us::leader_leader {

class holding {
 public:
  /// Executes the request, or refuses it for the given reason.
  using run = std::function<void(const frame&, const sender&, const std::optional<rejection>&)>;

  holding(node_actor& self, const multi_writer::group& of, const multi_writer::store& own,
          multi_writer::exchange& others, run execute)
      : self_(self), group_(of), own_(own), others_(others), execute_(std::move(execute)) {}

  /// A SubmitBatch.
  void take(const frame& request, const sender& from);
  /// More is here, or known of the others; or a beat has passed.
  void look();

 private:
  struct waiting {
    frame request;
    sender from;
    crdt::version_vector seen;          ///< by its client
    std::optional<duration> bound;  ///< of the answer's age
    time_point until;
  };
  bool fresh(const waiting& what) const;
  bool has_all(const waiting& what) const { return own_.records().applied().covers(what.seen); }

  node_actor& self_;
  const multi_writer::group& group_;
  const multi_writer::store& own_;
  multi_writer::exchange& others_;
  run execute_;
  std::vector<waiting> waiting_;
  std::size_t bytes_ = 0;  ///< of their requests
};

}  // namespace us::leader_leader
