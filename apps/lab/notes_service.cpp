#include "apps/lab/notes_service.hpp"

#include "apps/lab/notes.capnp.h"

namespace lab {

namespace {

using message::Empty;
using message::GetNote;
using message::NoteRecord;
using message::Ping;
using message::PutNote;

understudy::service notes_service() {
  understudy::service s{"notes"};
  s.last_write_wins<NoteRecord>();  // The lab shows how many writes that loses.
  s.on<PutNote, Empty>([](PutNote::Reader note) { return note.getName(); },
                       [](understudy::record<NoteRecord>& record, PutNote::Reader note,
                          Empty::Builder) { record.reset().setText(note.getText()); });
  s.on<GetNote, NoteRecord>(
      [](GetNote::Reader request) { return request.getName(); },
      [](understudy::record<NoteRecord>& record, GetNote::Reader, NoteRecord::Builder reply) {
        record.read_only();
        reply.setText(record.read().getText());
      });
  return s;
}

struct ping_actor : understudy::actor {
  using requests = understudy::list<Ping>;
  using idempotent = understudy::list<Ping>;

  void on(Ping::Reader) {}
};

std::string random_note_name(understudy::random_source& random) {
  return "note-" + std::to_string(random.between(1, 200));
}

}  // namespace

understudy::compare::experiment notes_experiment() {
  understudy::compare::workload notes;
  notes.writes<PutNote>([](PutNote::Builder note, understudy::random_source& random) {
    note.setName(random_note_name(random));
    note.setText("sixteen letters.");
  });
  notes.reads<GetNote>([](GetNote::Builder request, understudy::random_source& random) {
    request.setName(random_note_name(random));
  });
  understudy::compare::workload pings;
  pings.writes<Ping>([](Ping::Builder, understudy::random_source&) {});
  return {.service = notes_service,
          .load = notes,
          .stateless_actor = understudy::on_each_node<ping_actor>("pings"),
          .stateless_load = pings};
}

}  // namespace lab
