import Checkpoints
import Images
import JSON
import Primitives

/// The vision encoder of SmolVLM and Idefics 3. An image is scaled so that its longer side has
/// `sizeMaximum` pixels, and cut into tiles that are followed by an overview of the whole.
struct SmolVLM: SigLIP {
    static let name = "SmolVLM"
    static let modelTypes = ["idefics3", "smolvlm"]
    static let projectorType = "idefics3"
    static let architectures = ["llama"]
    static let marker = "<image>"
    static let names = towerNames(
        under: "vision_model.", projector: ["mm.model.fc": "connector.modality_projection.proj"])

    /// The longest side in pixels to which SmolVLM's processor scales an image.
    private static let sideMaximum = 4_096
    private static let tilesPerSideMaximum = 8

    let shape: VisionShape

    static func read(_ files: VisionFiles) throws(CheckpointError) -> VisionShape {
        var shape = VisionShape(
            kind: .smolVLM, layerCount: 12, hiddenSize: 1_152, headCount: 16,
            feedForwardSize: 3_072, patchSize: 32, filterNumber: 1, imageToken: marker)
        try readTransformer(files, into: &shape)
        shape.mergeSize = try files.count(
            "scale_factor", in: .model, gguf: "projector.scale_factor", or: 2,
            range: VisionShape.mergeSizes)
        let side = shape.sizeMinimum
        guard try files.count("max_image_size.longest_edge", in: .processor, or: side) == side
        else {
            throw files.wrong("max_image_size.longest_edge", in: .processor, expected: "\(side)")
        }
        let longest = try files.count(
            "size.longest_edge", in: .processor, gguf: "preproc_image_size", or: 4 * side)
        shape.sizeMaximum = min(longest, sideMaximum)
        if files.value("do_image_splitting", in: .processor)?.bool != false {
            shape.options = .splitsImages
        }
        return shape
    }

    private var tileSide: Int { shape.sizeMinimum }

    var isValid: Bool {
        hasValidTiles && shape.options.isSubset(of: .splitsImages)
            && (1...min(Self.sideMaximum, Self.tilesPerSideMaximum * tileSide))
                .contains(shape.sizeMaximum)
    }

    var projectorSections: [VisionSection] {
        finalNormSections + VisionSection.linear("mm.model.fc", shape.outputSize, shape.mergedSize)
    }

    func source(of section: VisionSection, usual: WeightSource, in files: VisionFiles)
        -> WeightSource
    {
        unswapped(usual, in: files)
    }

    func project(_ batch: PatchBatch, in pass: VisionPass) -> Activations {
        pass.norm("v.post_ln", batch.state, into: pass.first, rowCount: batch.count)
        pass.linear("mm.model.fc", pass.first, into: pass.second, rowCount: batch.tokenCount)
        return pass.second
    }

    func plan(for size: ImageSize, tokenLimit: Int?) -> ImagePlan {
        let limit = min(tokenLimit ?? .max, Limits.imageTokenCount)
        var longest = shape.sizeMaximum
        while true {
            let plan = plan(for: size, longestSide: longest)
            if plan.tokenCount <= limit || plan.tileCount == 1 { return plan }
            longest = (longest - 1) / tileSide * tileSide
        }
    }

    private func plan(for size: ImageSize, longestSide: Int) -> ImagePlan {
        let scaled = Self.scale(size, longestSide: longestSide, multiple: 2, least: 1)
        let covering = (max(scaled.width, scaled.height) + tileSide - 1) / tileSide * tileSide
        let whole =
            shape.options.contains(.splitsImages)
            ? Self.scale(scaled, longestSide: covering, multiple: tileSide, least: tileSide) : tile
        let (columnCount, rowCount) = (whole.width / tileSide, whole.height / tileSide)
        let tokens = shape.imageTokens(tokensPerSide * tokensPerSide)
        let separator = "<fake_token_around_image>"
        var text = ""
        if whole != tile {
            for row in 1...rowCount {
                for column in 1...columnCount {
                    text += "\(separator)<row_\(row)_col_\(column)>\(tokens)"
                }
                text += row == rowCount ? "\n\n" : "\n"
            }
        }
        let tileCount = whole == tile ? 1 : rowCount * columnCount + 1
        return ImagePlan(
            tileSize: tile, tileCount: tileCount,
            tokenCount: tileCount * tokensPerSide * tokensPerSide,
            text: text + "\(separator)<global-img>\(tokens)\(separator)", steps: [scaled, whole])
    }

    /// Scales an image size to a given longer side. Rounds the shorter side up to a multiple, and
    /// to at least `least` pixels.
    private static func scale(_ size: ImageSize, longestSide: Int, multiple: Int, least: Int)
        -> ImageSize
    {
        let (ratio, isWide) = (Double(size.width) / Double(size.height), size.width >= size.height)
        let exact = Int(isWide ? Double(longestSide) / ratio : Double(longestSide) * ratio)
        let shorter = min(max((exact + multiple - 1) / multiple * multiple, least), longestSide)
        return isWide
            ? ImageSize(width: longestSide, height: shorter)
            : ImageSize(width: shorter, height: longestSide)
    }
}
