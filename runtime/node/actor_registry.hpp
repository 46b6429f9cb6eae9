#pragma once
/// The actors of one node that frames can be addressed to, by actor_key. Thread-safe.

#include "messages/frame.hpp"

#include <caf/actor.hpp>

#include <mutex>
#include <unordered_map>

namespace understudy {

class actor_registry {
 public:
  /// Replaces what was there under the key.
  void add(actor_key key, caf::actor actor);
  /// Removes the key if it still names `who`.
  void remove(actor_key key, const caf::actor& actor);
  caf::actor find(actor_key key) const;
  /// Who gets frames for the key: whom they are diverted to, else the listed actor. None: nobody.
  caf::actor receiver(actor_key key) const;
  /// From now on frames for the key go to `who` instead of the listed actor. No effect when no
  /// actor is listed.
  void redirect(actor_key key, caf::actor actor);
  /// Ends the diversion, if it still leads to `who`.
  void cancel_redirect(actor_key key, const caf::actor& actor);
  /// Sends the frame to its receiver(). False: there is none. The caller counts these.
  bool deliver(const frame& f) const;

 private:
  struct entry {
    caf::actor registered;
    caf::actor redirected_to;  ///< of frames; none: the one that is listed
  };

  mutable std::mutex mutex_;  // held for a look-up only; cheaper than a shared one
  std::unordered_map<actor_key, entry> actors_;
};

}  // namespace understudy
