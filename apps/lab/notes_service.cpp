#include "apps/lab/notes_service.hpp"

#include "apps/lab/notes.capnp.h"

namespace lab {

namespace {

using message::Look;
using message::Note;
using message::Noted;
using message::Nothing;
using message::Ping;

us::service notes_service() {
  us::service s{"notes"};
  s.on<Note, Nothing>([](Note::Reader note) { return note.getName(); },
                      [](us::record<Noted>& kept, Note::Reader note, Nothing::Builder) {
                        kept.reset().setText(note.getText());
                      });
  s.on<Look, Noted>([](Look::Reader look) { return look.getName(); },
                    [](us::record<Noted>& kept, Look::Reader, Noted::Builder reply) {
                      kept.read_only();
                      reply.setText(kept.read().getText());
                    });
  return s;
}

us::service ping_service() {
  us::service s{"pings"};
  s.on<Ping, Nothing>([](Ping::Reader, Nothing::Builder) {}).idempotent();
  return s;
}

std::string some_name(us::random_source& chance) {
  return "note-" + std::to_string(chance.between(1, 200));
}

}  // namespace

us::compare::experiment notes_experiment() {
  us::compare::workload notes;
  notes.writes<Note>([](Note::Builder note, us::random_source& chance) {
    note.setName(some_name(chance));
    note.setText("sixteen letters.");
  });
  notes.reads<Look>(
      [](Look::Builder look, us::random_source& chance) { look.setName(some_name(chance)); });
  us::compare::workload pings;
  pings.writes<Ping>([](Ping::Builder, us::random_source&) {});
  return {
      .service = notes_service, .load = notes, .stateless = ping_service, .stateless_load = pings};
}

}  // namespace lab
