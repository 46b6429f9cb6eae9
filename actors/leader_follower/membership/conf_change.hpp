#pragma once
/// The leader's side of changing the group's members: judges what is asked, keeps its followers in
/// step with the configuration in force, and tells people.
///
/// A follower that was removed is sent the log up to the commit of its removal, so that it knows,
/// and then is forgotten. Receives MembersRequest; sends MembersReply. Source: see
/// configuration.hpp.

#include "actors/leader_follower/membership/configuration.hpp"
#include "actors/leader_follower/roles.hpp"
#include "messages/handlers.hpp"

#include <optional>

namespace understudy {

/// A request to change the members.
struct conf_change_request {
  std::optional<conf_change_spec> change;  ///< none: this program does not know the change
  std::uint64_t nonce = 0;
  address from;
  std::uint64_t round = 0;  ///< the others must confirm this one first; 0: they need not
  time_point deadline;      ///< and have done so until then
};

/// What a leader knows of changes.
struct conf_change_state {
  std::optional<conf_change_request> pending;  ///< of voters, that waits for the others' word
  log_index reported_index;   ///< newest committed configuration that people were told of
  bool self_removed = false;  ///< this leader was removed
};

namespace conf_change {

/// Of a MembersRequest.
conf_change_request read_request(const frame& msg, const sender& from);
/// Counts only those that have confirmed the round that it waits for, if any.
conf_change_decision evaluate(leader_actor* self, const conf_change_request& request);
frame make_reply(leader_actor* self, const conf_change_request& request,
                 const conf_change_decision& decision);

/// Whether the others have to say first that they are there: of the voters after the change a
/// majority must be there now, not some time ago. One that lost its disk since it was heard would
/// not count, and perhaps nothing could be committed ever again.
bool needs_confirmation(leader_actor* self, const conf_change_request& request,
                        const conf_change_decision& decision);
/// Keeps the change until the others have answered the next beat.
void await_confirmation(leader_actor* self, conf_change_request request);
/// The change that waits, once it may be judged again: they have answered, or the time is up.
std::optional<conf_change_request> take_confirmed(leader_actor* self);

/// To be called when another configuration is in force: followers come, go and change.
void apply_configuration(leader_actor* self);
/// To be called when the commit has moved. True: this leader is no voter any more, for good.
bool on_commit(leader_actor* self);
/// With every beat: forgets those that are removed, and know it or are silent.
void erase_removed_followers(leader_actor* self, duration timeout);

}  // namespace conf_change
}  // namespace understudy
