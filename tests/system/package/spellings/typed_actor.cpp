// One header must be enough for a typed CAF actor.
#include <understudy/caf.hpp>

#include "spellings.capnp.h"

namespace us = understudy;

#if CAF_MAJOR_VERSION >= 1
using mirror = caf::typed_actor<caf::result<us::caf_message<Note>>(us::caf_message<Note>)>;
#else
using mirror =
    caf::typed_actor<caf::replies_to<us::caf_message<Note>>::with<us::caf_message<Note>>>;
#endif

mirror::behavior_type reflect(mirror::stateful_pointer<int> self) {
  return {[self](us::caf_message<Note> note) {
    auto promise = self->make_response_promise<us::caf_message<Note>>();
    promise.deliver(note);
    return promise;
  }};
}

us::app_actor define_mirror() {
  return us::on_each_node<us::caf_actor<Note(Note)>>("mirror", reflect);
}
