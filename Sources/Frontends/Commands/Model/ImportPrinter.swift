import Downloads
import ModelManagement
import Primitives
import Wire

/// Prints the events of an import, and catches Ctrl-C while a model downloads.
final class ImportPrinter {
    private let isQuiet: Bool
    private let printsConversionJSON: Bool
    private let modelDownload: DownloadDisplay
    private let adapterDownload: DownloadDisplay
    private var conversion: ImportDisplay?
    private var copy: CopyProgress?

    /// - Parameter reportsConversion: whether `--progress` also covers the conversion.
    init(_ settings: Settings, reportsConversion: Bool) {
        isQuiet = settings.wantsJSON
        printsConversionJSON = reportsConversion && settings.flag(.progress)
        modelDownload = DownloadDisplay(wantsBar: !isQuiet, printsJSON: settings.flag(.progress))
        adapterDownload = DownloadDisplay(wantsBar: !isQuiet, printsJSON: false)
    }

    func show(_ event: ImportEvent) {
        switch event {
        case .download(let event, .model):
            // Until there is progress to save, signals keep their default action.
            if case .progress = event { Interruption.watch() }
            modelDownload.show(event)
        case .downloadEnded(.model):
            modelDownload.finish()
            Interruption.ignore()
        case .download(let event, .adapter): adapterDownload.show(event)
        case .downloadEnded(.adapter): adapterDownload.finish()
        case .conversionBegan:
            conversion = ImportDisplay(isQuiet: isQuiet, printsJSON: printsConversionJSON)
        case .conversion(let progress): conversion?.show(progress)
        case .conversionEnded: conversion?.finish()
        case .copy(let byteCount, let total, let model):
            copy = copy ?? CopyProgress(of: model)
            copy?.show(byteCount, of: total)
        case .copyEnded: copy?.finish()
        case .notice(let notice): Self.show(notice)
        }
    }

    static func show(_ notice: ImportNotice) {
        switch notice {
        case .visionUnusable(let reason):
            Console.note(
                "(No vision encoder is included, so the model accepts only text. "
                    + "\(TerminalText.shown(reason)))")
        case .mtpLayerUnusable(let reason):
            Console.note(
                "(The MTP layer is left out. That changes no output, but it cannot draft. "
                    + "\(TerminalText.shown(reason)))")
        case .keepsOlderFormats:
            Console.note(
                "(The stored model of this name is in the larger formats of older nodes, and stays "
                    + "so. To shrink it, remove it with bored model remove and import it again.)")
        case .keepsShortContext:
            Console.note(
                "(The stored model of this name has the short context that older nodes support, "
                    + "and stays so. For the full context, remove it with bored model remove and "
                    + "import it again.)")
        case .keepsNoMTPLayer:
            Console.note(
                "(The stored model of this name has no MTP layer, and stays so. For faster "
                    + "generation, remove it with bored model remove and import it again.)"
            )
        case .verifying(let model):
            let byteCount = model.pieces.reduce(0) { $0 + $1.byteCount }
            if byteCount > 1 << 30 {
                Console.note("(checking the \(size(byteCount)) of \(model.name))")
            }
        case .damaged(let count, let disk):
            Console.note(
                "Warning: \(disk) has damaged \(counted(count, "stored piece")). If that happens "
                    + "again, check the disk, or move the models with bored model move DIR.")
        case .fromOllama(let parts):
            let unused =
                " These parts of its Modelfile are left out: \(parts.joined(separator: ", "))."
                + (parts.contains("SYSTEM") ? " Pass the system message with --system." : "")
            Console.note("(Importing Ollama's copy.\(parts.isEmpty ? "" : unused))")
        case .tooLargeToCopy(let byteCount):
            Console.note(
                "Warning: the embedding and output head take \(sizeText(byteCount)), which is too "
                    + "much to copy between computers. Pull the model on each one that sends "
                    + "prompts."
            )
        case .doesNotFit(let plan):
            Console.note(
                "Warning: \(plan.verdict) Downloading it anyway; press Ctrl-C to stop. For "
                    + "details, run: bored model plan \(plan.model.source)")
        case .spread(let holders):
            Console.note("(The layers are stored on \(holders.joined(separator: ", ")).)")
        case .readingHeaders(let count):
            Console.note("(reading the headers of \(count) quantizations)")
        case .server(let sentence): Console.note(sentence)
        }
    }
}
