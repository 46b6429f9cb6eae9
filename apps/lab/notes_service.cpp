#include "apps/lab/notes_service.hpp"

#include "apps/lab/notes.capnp.h"

namespace lab {

namespace {

using message::GetNote;
using message::PutNote;
using message::NoteRecord;
using message::Empty;
using message::Ping;

us::service notes_service() {
  us::service s{"notes"};
  s.on<PutNote, Empty>([](PutNote::Reader note) { return note.getName(); },
                      [](us::record<NoteRecord>& record, PutNote::Reader note, Empty::Builder) {
                        record.reset().setText(note.getText());
                      });
  s.on<GetNote, NoteRecord>([](GetNote::Reader request) { return request.getName(); },
                    [](us::record<NoteRecord>& record, GetNote::Reader, NoteRecord::Builder reply) {
                      record.read_only();
                      reply.setText(record.read().getText());
                    });
  return s;
}

us::service ping_service() {
  us::service s{"pings"};
  s.on<Ping, Empty>([](Ping::Reader, Empty::Builder) {}).idempotent();
  return s;
}

std::string random_note_name(us::random_source& random) {
  return "note-" + std::to_string(random.between(1, 200));
}

}  // namespace

us::compare::experiment notes_experiment() {
  us::compare::workload notes;
  notes.writes<PutNote>([](PutNote::Builder note, us::random_source& random) {
    note.setName(random_note_name(random));
    note.setText("sixteen letters.");
  });
  notes.reads<GetNote>(
      [](GetNote::Builder request, us::random_source& random) { request.setName(random_note_name(random)); });
  us::compare::workload pings;
  pings.writes<Ping>([](Ping::Builder, us::random_source&) {});
  return {
      .service = notes_service, .load = notes, .stateless_service = ping_service, .stateless_load = pings};
}

}  // namespace lab
