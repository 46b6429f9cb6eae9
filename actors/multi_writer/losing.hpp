#pragma once
/// Finds the requests of this node's clients whose effect is gone, since another leader had written
/// the same record without having seen it, and notes them in the loss journal.
///
/// Part of a seat's actor. Who is beaten in the end is known only once every leader has all writes
/// that did not see each other (contests.hpp): until then the record is contested. The writes are
/// looked for in the log, where they lie with their requests, so a restart forgets nothing. Where
/// the log no longer has them, the versions themselves are compared: then a loss is listed without
/// its request, and those before it are not. Each leader notes what its own node has taken; an
/// entry that is noted again, after a restart say, changes nothing. What only a damaged log had is
/// given back, or noted too (salvage.hpp). Time: looks at most once a second, and only when all
/// leaders have more than at the last look. Bound: contested_max records at once.

#include "actors/multi_writer/contests.hpp"
#include "actors/multi_writer/salvage.hpp"
#include "runtime/loss/conflict_list.hpp"
#include "runtime/loss/loss_journal.hpp"

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace us::multi_writer {

class losing {
 public:
  static constexpr std::size_t contested_max = 100'000;

  losing(node_actor& self, const group& of, store& own, const exchange& others);

  /// Two writes of a record had not seen each other. `late`: see versions::conflict.
  void met(const std::string& key, bool late = false);
  /// All records of another leader were merged into those here.
  void took_records();
  void tick();

  std::size_t contested() const { return contested_.size(); }

 private:
  struct contest {
    log_index since;                  ///< no write that may count lies before
    bool again = false;               ///< more of them have met since the present look began
    bool looked = false;              ///< it has been contested since before that
    bool untold = false;              ///< the log has forgotten writes that may have met here
    bool decided = false;             ///< by the last look
    std::vector<contender> writes{};  ///< found by the present look
    std::vector<contender> known{};   ///< versions that it had then: the log may forget them
  };
  void write_list();
  void look();
  void resume_scan();
  void give_up();
  void find_in(const log_entry& record);
  contest* contest_of(const crdt::entry& from, std::string_view key);
  bool undone(const crdt::entry& from, std::string_view key) const;
  void know_living(std::string_view key, contest& in) const;
  void judge();
  std::vector<loss> lost_in(const std::string& key, contest& one) const;
  loss loss_of(const contender& lost, std::vector<std::string> keys, std::string reason) const;
  void unreadable(const crdt::entry& lost);
  /// `then`: whether they are in the journal.
  using noted = salvage::noted;
  void note(std::vector<loss> lost, noted then);

  node_actor& self_;
  const group& group_;
  store& store_;
  const exchange& others_;
  crdt::version_vector decided_;  ///< of conflicts among these writes, all losses are in the journal
  bool unlisted_ = false;     ///< some are not: it could not be written
  std::map<std::string, contest, std::less<>> contested_;
  log_index everywhere_until_;  ///< every leader has what lies in the log up to here
  bool forgotten_ = false;      ///< the log has lost writes that some leader may still lack
  std::size_t untold_ = 0;      ///< records whose losses are not listed in full
  salvage salvage_;
  conflict_counts conflicts_;
  bool list_changed_ = true;  ///< of conflicts; a former run may have left one
  time_point listed_{};
  std::vector<loss> unreadable_;  ///< to be noted
  /// Somebody's records were taken. Until the others were heard again they had no more than this:
  /// own writes beyond may be undone. nullopt: nobody's were, or that has been looked at.
  std::optional<crdt::version_vector> given_;

  // -- the present look
  bool looking_ = false;
  bool looks_at_given_ = false;
  crdt::version_vector everywhere_;
  log_index next_;
  log_index last_;
  time_point looked_{};
};

}  // namespace us::multi_writer
